package kube

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"
)

const (
	allClaimsPath = "/api/v1/persistentvolumeclaims"
	// watchTime is the time after which the API server ends a watch.
	watchTime = 5 * time.Minute
)

// ClaimChange is an event of a watch. Claim is the zero value if only the version has changed.
type ClaimChange struct {
	Claim
	IsGone bool
	// Version lets a later watch continue after this event.
	Version string
}

// Claims returns the claims of all namespaces, including those that are being deleted, and a version for WatchClaims.
func (c Cluster) Claims(ctx context.Context) (all []Claim, version string, _ error) {
	list, version, err := listAll[claimObject](ctx, c.API, allClaimsPath, "")
	for _, o := range list {
		all = append(all, o.claim(c.Driver))
	}
	return all, version, err
}

// WatchClaims calls handle for each change after a version, in order. It returns nil when the API server ends the
// watch, and an error with the status 410 if the API server has discarded some of these changes.
func (c Cluster) WatchClaims(ctx context.Context, version string, handle func(ClaimChange)) error {
	ctx, cancel := context.WithTimeout(ctx, watchTime+requestTimeout)
	defer cancel()
	query := url.Values{"watch": {"true"}, "allowWatchBookmarks": {"true"}, "resourceVersion": {version}, "timeoutSeconds": {fmt.Sprint(watchTime.Seconds())}}
	stream, err := c.API.open(ctx, http.MethodGet, allClaimsPath+"?"+query.Encode(), "", nil)
	if err != nil {
		return err
	}
	defer stream.Close() //nolint:errcheck // the body is only read
	lines := bufio.NewScanner(stream)
	lines.Buffer(nil, maxResponseBytes)
	for lines.Scan() {
		change, err := c.parseChange(lines.Bytes())
		if err != nil {
			return err
		}
		handle(change)
	}
	return lines.Err()
}

func (c Cluster) parseChange(line []byte) (ClaimChange, error) {
	var event struct {
		Type   string
		Object struct {
			claimObject
			// The object of an error is a Status.
			Code    int
			Message string
		}
	}
	if err := json.Unmarshal(line, &event); err != nil {
		return ClaimChange{}, fmt.Errorf("cannot parse a change of a claim: %w", err)
	}
	switch o := event.Object; event.Type {
	case "ERROR":
		return ClaimChange{}, &Error{Code: o.Code, Message: o.Message}
	case "BOOKMARK":
		return ClaimChange{Version: o.Metadata.ResourceVersion}, nil
	default:
		return ClaimChange{o.claim(c.Driver), event.Type == "DELETED", o.Metadata.ResourceVersion}, nil
	}
}
