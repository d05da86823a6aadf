// Package admin lets an operator's command call the running controller, so that the work
// is done under the daemon's own locks. A call is an HTTP POST on a unix socket. The request
// is a JSON value, and the response is a sequence of JSON values: any number of progress
// reports, and then the result or an error. Package link carries the same calls from a router to a host.
package admin

import (
	"context"
	"errors"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// Method is the name of a call, such as "keys/rewrap". Its type parameters are the types of
// the request, a progress report and the result. The command and the daemon can be different
// versions of Tarn, so the only allowed change to these types is a new optional field.
type Method[Request, Report, Result any] string

// None is the type of a request, report or result that has no content.
type None struct{}

// Progress is the report of a call that works through a list.
type Progress struct {
	Done  int    `json:"done"`
	Total int    `json:"total"`
	Text  string `json:"text,omitempty"`
}

// message is one value of a response. The last message has the result or the error.
type message[Report, Result any] struct {
	Last   bool     `json:"last,omitempty"`
	Report Report   `json:"report,omitzero"`
	Result Result   `json:"result,omitzero"`
	Error  *failure `json:"error,omitempty"`
}

// failure is an error in a response.
type failure struct {
	Kind string `json:"kind,omitempty"`
	Text string `json:"text"`
}

// kinds lists the errors that a caller can test for with errors.Is.
var kinds = map[string]error{
	"invalid": fault.Invalid, "notFound": fault.NotFound, "exists": fault.Exists, "range": fault.Range,
	"exhausted": fault.Exhausted, "precondition": fault.Precondition, "busy": fault.Busy,
	"aborted": fault.Aborted, "unavailable": fault.Unavailable, "timeout": context.DeadlineExceeded,
}

func encodeError(err error) *failure {
	cause := fault.Kind(err)
	if cause == nil {
		cause = err
	}
	for name, kind := range kinds {
		if errors.Is(cause, kind) {
			return &failure{Kind: name, Text: err.Error()}
		}
	}
	return &failure{Text: err.Error()}
}

func (f *failure) decode() error {
	if kind := kinds[f.Kind]; kind != nil {
		return fault.New(kind, "%s", f.Text)
	}
	return errors.New(f.Text)
}
