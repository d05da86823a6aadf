package kube

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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
	list, _, err := ListAll[*coordinationv1.Lease](ctx, c.API.leases().List, metav1.ListOptions{LabelSelector: noteKey + "=" + c.Driver})
	for _, l := range list {
		var n Note
		if json.Unmarshal([]byte(l.Annotations[noteKey]), &n) == nil && c.noteName(n.Claim) == l.Name {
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
	meta := metav1.ObjectMeta{Name: c.noteName(n.Claim), Labels: map[string]string{noteKey: c.Driver}, Annotations: map[string]string{noteKey: string(text)}}
	_, err = c.API.leases().Create(ctx, &coordinationv1.Lease{ObjectMeta: meta}, metav1.CreateOptions{})
	if StatusCode(err) == http.StatusConflict {
		_, err = merge(ctx, c.API.leases(), meta.Name, map[string]any{"metadata": meta})
	}
	return err
}

// DeleteNote removes the note of a claim, if it has one.
func (c Cluster) DeleteNote(ctx context.Context, claim string) error {
	return IgnoreStatus(c.API.leases().Delete(ctx, c.noteName(claim), metav1.DeleteOptions{}), http.StatusNotFound)
}
