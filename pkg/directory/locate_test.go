package directory

import (
	"errors"
	"strings"
	"testing"
)

var tank = Key{"tank", "nfs"}

// answersOf returns the answers of the hosts a, b and c, with one word for each host.
func answersOf(words string) []Answer {
	var answers []Answer
	for i, word := range strings.Fields(words) {
		host := "abc"[i : i+1]
		answer := Answer{Server: host, Reports: []Report{{Key: tank, State: Online, Host: host, GUID: "1", Addresses: []string{host + ":2049"}}}}
		switch word {
		case "down":
			answer.Err = errors.New("down")
		case "starting":
			answer.Reports = nil
		case "unrelated":
			answer.Reports[0].Pool = "other"
		case "alias":
			answer.Reports = answers[0].Reports
		default:
			answer.Reports[0].State = State(word)
		}
		answers = append(answers, answer)
	}
	return answers
}

func TestLocate(t *testing.T) {
	for _, c := range []struct {
		history string
		status  Status
		host    string
	}{
		{"online exported", Located, "a"},
		{"down degraded", Located, "b"},
		{"online alias", Located, "a"},
		{"exported exported", Nowhere, ""},
		{"exported exported unrelated", Nowhere, ""},
		{"exported down unrelated", Unknown, ""},
		{"exported down, unrelated unrelated", Unknown, ""},
		{"draining down", Nowhere, ""},
		{"down exported", Unknown, ""},
		{"starting exported", Unknown, ""},
		{"online online", Conflict, ""},
		{"online exported, down exported", Unknown, "a"},
		{"online exported, down down, starting exported", Unknown, "a"},
		{"online draining, down draining", Unknown, "a"},
		{"online exported, suspended down", Nowhere, ""},
		{"online exported, faulted exported, online exported", Located, "a"},
		{"online exported, draining exported, down down", Nowhere, ""},
		{"online exported, draining exported, exported online", Located, "b"},
		{"online exported, down exported, down online", Located, "b"},
		{"exported online, online online", Conflict, "b"},
		{"online exported, online online, exported online", Located, "b"},
		{"online down down, exported online online", Conflict, ""},
	} {
		var locations Locations
		for step := range strings.SplitSeq(c.history, ",") {
			locations = Locate(locations, answersOf(step))
		}
		if got := locations[tank]; got.Status != c.status || got.Report.Host != c.host || (got.Reason == "") != (c.status == Located) {
			t.Errorf("%s: got %+v, want %s at %q", c.history, got, c.status, c.host)
		}
	}
}

func TestAdviceForTwoClaims(t *testing.T) {
	for guid, want := range map[string]string{"1": "all hosts but one", "": "all hosts but one", "2": "different GUIDs"} {
		answers := answersOf("online online")
		answers[1].Reports[0].GUID = guid
		if got := Locate(nil, answers)[tank].Reason; !strings.Contains(got, want) {
			t.Errorf("GUID %q: got %q, want %q", guid, got, want)
		}
	}
}

func TestServerGetsOnlyTheFailuresOfItsPools(t *testing.T) {
	err := errors.Join(errors.New("all"), errors.Join(PoolError("other", errors.New("theirs")), PoolError("tank", errors.New("ours"))))
	if got := answersOf("online")[0].Relevant(err); got == nil || got.Error() != "all\nours" {
		t.Errorf("got %v", got)
	}
}
