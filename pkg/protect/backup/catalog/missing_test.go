package catalog

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/retention"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// history returns hourly backups, of which the complete ones have capital letters. Those keep two backups, the others one.
func history(letters string) (s Series) {
	for i, letter := range strings.Split(letters, "") {
		b := Backup{UUID: "u", Name: letter, Serial: int64(i), Data: letter, Time: noon.Add(time.Duration(i) * time.Hour)}
		if b.Policy.Backups = (retention.Rule{Last: 2}); letter == strings.ToLower(letter) {
			b.Policy.Backups.Last, b.Missing = 1, volume.Missing{Files: []string{"/" + letter}}
		}
		s = append(s, Entry{Backup: b})
	}
	return s
}

func TestIncompleteBackupsExpireNoCompleteOne(t *testing.T) {
	for letters, want := range map[string]string{"ABcde": "cd", "ABCd": "A", "abc": "ab", "AbC": "", "AbCD": "Ab"} {
		got := ""
		for _, e := range history(letters).Expired() {
			got += e.Name
		}
		if got != want {
			t.Errorf("of %s, %q expire instead of %q", letters, got, want)
		}
	}
}

func TestIncompleteBackupsAreStoredApart(t *testing.T) {
	r, err := Decode(golden)
	must(t, err)
	complete, incomplete := r.Backups[0], r.Backups[0]
	incomplete.Missing = volume.Missing{Files: []string{"/a"}, HasMore: true}
	content, err := Receipt{Backups: []Backup{incomplete, complete}}.Encode()
	must(t, err)
	var lists struct{ Backups, Incomplete []any }
	must(t, json.Unmarshal(content, &lists))
	got, err := Decode(content)
	must(t, err)
	if len(lists.Backups) != 1 || len(lists.Incomplete) != 1 || !reflect.DeepEqual(got.Backups, []Backup{complete, incomplete}) {
		t.Errorf("the receipt is %s", content)
	}
	if _, err := Decode([]byte(strings.Replace(string(golden), `"backups"`, `"incomplete"`, 1))); err == nil {
		t.Error("an incomplete backup without names passes for complete")
	}
}

func TestOnlyTheNewestBackupCountsAsIncomplete(t *testing.T) {
	for letters, want := range map[string]string{"Abc": "lacks /c]", "abC": "map[]"} {
		receipts := map[string]Receipt{}
		for _, e := range history(letters) {
			receipts[e.Name] = Receipt{Backups: []Backup{e.Backup}}
		}
		if got := fmt.Sprint(Incomplete(receipts)); !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %s", letters, got)
		}
	}
}
