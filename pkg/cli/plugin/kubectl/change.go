package kubectl

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
)

// Fields is a part of an object, for JSON.
type Fields = map[string]any

// FieldManager is the name under which the API server records the plugin's changes. kubectl's default would not do:
// Flux takes over the fields of each manager named kubectl*, and removes those that git lacks (fluxcd/flux2#2386).
const FieldManager = "tarn"

const managerFlag = "--field-manager=" + FieldManager

func send(ctx context.Context, c Caller, body any, args ...string) error {
	text, err := json.Marshal(body)
	if err == nil {
		_, err = c.Output(ctx, bytes.NewReader(text), append(args, "--filename=-")...)
	}
	return err
}

// Create creates an object. A dry run checks the user's rights and the cluster's policies.
func Create(ctx context.Context, c Caller, object Fields, isDryRun bool) error {
	if isDryRun {
		return send(ctx, c, object, "create", managerFlag, "--dry-run=server")
	}
	return send(ctx, c, object, "create", managerFlag)
}

// Delete begins the deletion of an object, if it exists. It adds no finalizer.
func Delete[T Object](ctx context.Context, c Caller, object Meta, isDryRun bool) error {
	var kind T
	args := []string{"delete", kind.resource(), "--namespace=" + object.Namespace, "--cascade=background", "--wait=false", "--ignore-not-found"}
	if isDryRun {
		args = append(args, "--dry-run=server")
	}
	_, err := c.Output(ctx, nil, append(args, "--", object.Name)...)
	return err
}

// DeleteClaim begins the deletion of a claim, unless it has changed since it was read. The objects that it owns remain.
func DeleteClaim(ctx context.Context, c Caller, read Meta) error {
	return deleteUnchanged(ctx, c, "namespaces/"+read.Namespace+"/persistentvolumeclaims/", read, "Orphan")
}

// DeleteVolume begins the deletion of a PersistentVolume, unless it has changed since it was read.
func DeleteVolume(ctx context.Context, c Caller, read Meta) error {
	return deleteUnchanged(ctx, c, "persistentvolumes/", read, "Background")
}

func deleteUnchanged(ctx context.Context, c Caller, collection string, read Meta, propagation string) error {
	return send(ctx, c, Fields{
		"apiVersion": "v1", "kind": "DeleteOptions", "propagationPolicy": propagation,
		"preconditions": Fields{"uid": read.UID, "resourceVersion": read.ResourceVersion},
	}, "delete", "--raw=/api/v1/"+collection+read.Name)
}

// Patch merges fields into an object, unless it has changed since it was read. It returns the result.
func Patch[T Object](ctx context.Context, c Caller, read Meta, metadata, spec Fields) (result *T, err error) {
	guarded := Fields{"resourceVersion": read.ResourceVersion}
	maps.Copy(guarded, metadata)
	patch := Fields{"metadata": guarded}
	if spec != nil {
		patch["spec"] = spec
	}
	// kubectl reads no patch from its input, and Windows limits the length of a command line.
	file, err := os.CreateTemp("", "kubectl-tarn-patch-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.Remove(file.Name())) }()
	if err := errors.Join(json.NewEncoder(file).Encode(patch), file.Close()); err != nil {
		return nil, err
	}
	var kind T
	if err := Decode(ctx, c, &result, "patch", kind.resource(), "--namespace="+read.Namespace, "--type=merge", managerFlag, "--output=json", "--patch-file="+file.Name(), "--", read.Name); err != nil {
		return nil, fmt.Errorf("cannot change %s %s: %w", kind.resource(), read.Name, err)
	}
	return result, nil
}
