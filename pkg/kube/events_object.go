package kube

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"strings"
	"time"
	"unicode"
)

// Reference is a Kubernetes ObjectReference. It identifies the subject of an event.
type Reference struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Namespace  string `json:"namespace,omitempty"`
	Name       string `json:"name"`
	UID        string `json:"uid,omitempty"`
}

// Event holds the fields of a core/v1 Event that Tarn sets.
type Event struct {
	APIVersion         string      `json:"apiVersion"`
	Kind               string      `json:"kind"`
	Metadata           objectMeta  `json:"metadata"`
	InvolvedObject     Reference   `json:"involvedObject"`
	Reason             string      `json:"reason"`
	Message            string      `json:"message"`
	Source             eventSource `json:"source"`
	FirstTimestamp     time.Time   `json:"firstTimestamp"`
	LastTimestamp      time.Time   `json:"lastTimestamp"`
	Count              int32       `json:"count"`
	Type               string      `json:"type"`
	ReportingComponent string      `json:"reportingComponent"`
}

type objectMeta struct {
	Name      string `json:"name,omitempty"`
	Namespace string `json:"namespace,omitempty"`
	UID       string `json:"uid,omitempty"`
}

type eventSource struct {
	Component string `json:"component"`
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

// objectName matches names and namespaces that are safe to use in a URL path.
var objectName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$`)

// NewEvent returns an event with a deterministic name. When a problem is reported again,
// even after a restart, the name matches the existing event. The Recorder then increments
// that event's count instead of creating a duplicate.
func NewEvent(driver string, about Reference, key, reason, message string, now time.Time) Event {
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
	now = now.UTC().Truncate(time.Second)
	return Event{
		APIVersion: "v1", Kind: "Event", Metadata: objectMeta{Name: name, Namespace: namespace},
		InvolvedObject: about, Reason: reason, Message: sanitizeMessage(message), Source: eventSource{driver}, ReportingComponent: driver,
		FirstTimestamp: now, LastTimestamp: now, Count: 1, Type: kind,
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
