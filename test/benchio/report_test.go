package main

import (
	"slices"
	"strings"
	"testing"
)

func TestTableShowsMediansRelativeToTheDefault(t *testing.T) {
	got := table{Protocol: "nfs", Delay: "1ms", Rows: []row{{Workload: "read", BytesPerSecond: map[string][]float64{
		byDefault: {1024, 2048, 9000},
		again:     {2048, 1024, 9000},
		tarn:      {1, 6144, 90000},
		byHand:    {1024, 1024, 1024},
	}}}}.format()
	if want := "| read | 2 | 1.00 | 3.00 | 0.50 | - | 2.00 |\n"; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want the row %q", got, want)
	}
}

func TestMedianOfAnEvenNumberOfRounds(t *testing.T) {
	if got := median([]float64{9, 1, 4, 2}); got != 3 {
		t.Errorf("got %v", got)
	}
}

func TestParseFio(t *testing.T) {
	const moved = `"read":{"io_bytes":1,"bw_bytes":10},"write":{"io_bytes":2,"bw_bytes":20}`
	got, err := parseFio(`note: queue depth is capped`+"\n"+`{"jobs":[{"error":0,`+moved+`}]}`, 1)
	if want := []transfer{{3, 30}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
	for _, out := range []string{"", "fio: failed", `{"jobs":[]}`, `{"jobs":[{}]}`, `{"jobs":[{"error":5,` + moved + `}]}`} {
		if got, err := parseFio(out, 1); err == nil {
			t.Errorf("%q gave %v", out, got)
		}
	}
}
