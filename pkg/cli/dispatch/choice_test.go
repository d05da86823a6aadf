package dispatch

import (
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
)

func TestHostsMustAgreeOnABackup(t *testing.T) {
	chooses := func(host, rivals, uuid string, generation uint64, at int64) vote {
		b := &catalog.Backup{UUID: uuid, Generation: generation, Serial: at, Time: time.Unix(at, 0)}
		return vote{backup.Choice{Rivals: strings.Fields(rivals), Backup: b}, &Host{Name: host}}
	}
	refuses := func(rivals string) vote {
		return vote{Choice: backup.Choice{Rivals: strings.Fields(rivals), Refusal: "in doubt"}}
	}
	begun := chooses("b", "x", "x", 0, 1)
	begun.IsBegun = true
	for name, c := range map[string]struct {
		votes   []vote
		readers string
	}{
		"a shared repository":            {[]vote{chooses("a", "x y", "y", 0, 1), chooses("b", "x y", "y", 0, 1)}, "ab"},
		"after a migration":              {[]vote{chooses("a", "x", "x", 0, 1), chooses("b", "x", "x", 0, 2)}, "b"},
		"a demoted host has continued":   {[]vote{chooses("a", "x", "x", 0, 3), chooses("b", "x", "x", 1, 2)}, "b"},
		"a restore has begun":            {[]vote{chooses("a", "x", "x", 0, 2), begun}, "b"},
		"an empty host is in doubt":      {[]vote{chooses("a", "x", "x", 0, 1), refuses("x")}, "a"},
		"another host has other volumes": {[]vote{chooses("a", "x", "x", 0, 1), refuses("y")}, ""},
		"each prefers its own":           {[]vote{chooses("a", "x y", "x", 0, 1), chooses("b", "x y", "y", 0, 2)}, ""},
		"all are in doubt":               {[]vote{refuses("x"), refuses("x")}, ""},
	} {
		a, readers := agree(c.votes), ""
		for _, v := range a.readers {
			readers += v.host.Name
		}
		if readers != c.readers || (a.err == nil) != (readers != "") {
			t.Errorf("%s: readers %q, error %v", name, readers, a.err)
		}
	}
}
