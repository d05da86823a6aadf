package kube

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"strings"
	"time"
	"unicode"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Reference is a Kubernetes ObjectReference. It identifies the subject of an event.
type Reference struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Namespace  string `json:"namespace,omitempty"`
	Name       string `json:"name"`
	UID        string `json:"uid,omitempty"`
}

const (
	// maxMessage is the limit in bytes that events.k8s.io sets for a message.
	maxMessage = 1024
	// maxName limits the part of an event name that precedes the hash suffix, so that the whole
	// name fits the Kubernetes limit of 253 bytes.
	maxName = 230
	// defaultNamespace is the namespace for events about cluster-scoped objects.
	defaultNamespace = "default"
)

// objectName matches the names that an object or a namespace can have.
var objectName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$`)

// NewEvent returns an event with a deterministic name. When a problem is reported again,
// even after a restart, the name matches the existing event. The Recorder then increments
// that event's count instead of creating a duplicate.
func NewEvent(driver string, about Reference, key, reason, message string, now time.Time) *corev1.Event {
	hash := sha256.Sum256([]byte(strings.Join([]string{driver, key, reason, about.UID}, "\x00")))
	name := strings.TrimRight(about.Name[:min(len(about.Name), maxName)], ".-") + "." + hex.EncodeToString(hash[:8])
	namespace := about.Namespace
	if namespace == "" {
		namespace = defaultNamespace
	}
	kind := "Warning"
	if reason == ReasonRecovered || reason == ReasonRebound {
		kind = "Normal"
	}
	at := metav1.NewTime(now)
	return &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Name: name, Namespace: namespace},
		InvolvedObject: corev1.ObjectReference{APIVersion: about.APIVersion, Kind: about.Kind, Namespace: about.Namespace, Name: about.Name, UID: types.UID(about.UID)},
		Reason:         reason, Message: sanitizeMessage(message), Source: corev1.EventSource{Component: driver}, ReportingController: driver,
		FirstTimestamp: at, LastTimestamp: at, Count: 1, Type: kind,
	}
}

// sanitizeMessage replaces unprintable characters with spaces and truncates the message at a
// character boundary.
func sanitizeMessage(message string) string {
	message = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, message)
	return strings.ToValidUTF8(message[:min(len(message), maxMessage)], "")
}
