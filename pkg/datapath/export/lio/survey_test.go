package lio

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/datapath/export"
)

func (i *instance) survey(t *testing.T) export.Exporter {
	t.Helper()
	_, surveyed, err := i.Survey(t.Context())
	must(t, err)
	return surveyed
}

func TestSurveyedTargetIsNotReadAgain(t *testing.T) {
	h := fakeHost(t)
	i := h.instance(t, "a")
	v := grants(h.volume(t, 1), chapA, readOnlyB)
	i.ensure(t, v)
	surveyed := i.survey(t)
	before := i.inject.Operations()
	must(t, surveyed.Ensure(t.Context(), v))
	if n := i.inject.Operations() - before; n != 1 {
		t.Errorf("Ensure took %d configfs operations, want 1", n)
	}
}

func TestSurveyHidesNoBreakage(t *testing.T) {
	h := fakeHost(t)
	i := h.instance(t, "a")
	v := grants(h.volume(t, 1), chapA, readOnlyB)
	i.ensure(t, v)
	want := h.view(t)
	for _, b := range h.breakages(i.pathsFor(v.UUID)) {
		i.survey(t) // the original exporter must not remember this one
		must(t, b.do())
		i.ensure(t, v)
		sameView(t, b.name+" after a survey", want, h.view(t))
		must(t, b.do(), i.survey(t).Ensure(t.Context(), v))
		sameView(t, b.name+" before a survey", want, h.view(t))
	}
	surveyed := i.survey(t)
	i.remove(t, v)
	must(t, surveyed.Ensure(t.Context(), v))
	sameView(t, "removed after a survey", want, h.view(t))
}
