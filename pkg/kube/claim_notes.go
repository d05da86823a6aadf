package kube

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

// noteKey is both a label of a note's Lease, with the driver's name, and an annotation, with the Note.
const noteKey = "tarn-csi.github.io/next-claim"

// Note holds the annotation of a claim for the next claim with its name. The only allowed change is a new optional field.
type Note struct {
	// Claim is NAMESPACE/NAME.
	Claim string `json:"claim"`
	// From is the UID of the annotated claim. To is that of the next claim, once it exists.
	From  string    `json:"from"`
	To    string    `json:"to,omitempty"`
	Value string    `json:"value"`
	Time  time.Time `json:"time"`
}

func (c Cluster) noteName(claim string) string {
	sum := sha256.Sum256([]byte(c.Driver + "/" + claim))
	return fmt.Sprintf("tarn-claim-%x", sum[:16])
}

// Notes returns the valid notes of the driver.
func (c Cluster) Notes(ctx context.Context) (all []Note, _ error) {
	list, _, err := listAll[lease](ctx, c.API, c.API.leases(), noteKey+"="+c.Driver)
	for _, l := range list {
		var n Note
		if json.Unmarshal([]byte(l.Metadata.Annotations[noteKey]), &n) == nil && c.noteName(n.Claim) == l.Metadata.Name {
			all = append(all, n)
		}
	}
	return all, err
}

// SaveNote creates or replaces a Lease in the account's namespace.
func (c Cluster) SaveNote(ctx context.Context, n Note) error {
	text, err := json.Marshal(n)
	if err != nil {
		return err
	}
	meta := storedMeta{objectMeta: objectMeta{Name: c.noteName(n.Claim)}, Labels: map[string]string{noteKey: c.Driver}, Annotations: map[string]string{noteKey: string(text)}}
	err = c.API.Create(ctx, c.API.leases(), map[string]any{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": meta}, nil)
	if StatusCode(err) == http.StatusConflict {
		return c.API.Patch(ctx, c.API.leases()+"/"+meta.Name, lease{meta}, nil)
	}
	return err
}

// DeleteNote removes the note of a claim, if it has one.
func (c Cluster) DeleteNote(ctx context.Context, claim string) error {
	options := map[string]string{"apiVersion": "v1", "kind": "DeleteOptions"}
	return ignoreStatus(c.API.do(ctx, http.MethodDelete, c.API.leases()+"/"+c.noteName(claim), "application/json", options, nil), http.StatusNotFound)
}
