package plugin

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"os"
	"testing"
)

func TestReportIsPrivateCompleteAndNew(t *testing.T) {
	w := newWorld(t)
	var archive bytes.Buffer
	gzip.NewWriter(&archive).Close()
	w.Replies["report"] = reply{Out: archive.Bytes()[:archive.Len()-1]}
	w.expect("report r.tgz", 1, "incomplete")
	w.Replies["report"] = reply{Out: archive.Bytes()}
	w.expect("report r.tgz --node c", 0, "ran node-c: report -\n")
	w.expect("report r.tgz", 1, "already exists", "!ran ")
	if mode := must(os.Stat(w.path("r.tgz"))).Mode(); mode != 0o600 {
		t.Error(mode)
	}
}

func TestKeysUseALocalFile(t *testing.T) {
	w := newWorld(t)
	w.input = "secret\r\n"
	w.expect("keys save k.age", 1, "incomplete", "!keys confirm")
	w.expect("keys save missing/k.age", 1, "cannot create", "!ran ")
	w.Replies["save"] = reply{Out: []byte(bundleEnd), Status: 1}
	w.expect("keys save k.age", 1, ": keys save --unconfirmed\n", `input "secret\n"`, "wrote k.age",
		": keys confirm\n", `input "secret\n`+bundleEnd)
	w.expect("keys restore k.age", 0, ": keys restore\n", `input "secret\n`+bundleEnd)
}

func TestFilesLandOnThisComputer(t *testing.T) {
	w := newWorld(t)
	var archive bytes.Buffer
	files := tar.NewWriter(&archive)
	files.WriteHeader(&tar.Header{Name: "a", Mode: 0o644})
	files.Close()
	w.Replies["files get"] = reply{Out: archive.Bytes()}
	w.expect("backup restore data -n shop --at 2d --path a --to out", 0, ": files get --at=2d shop/data a\n")
	must(os.Stat(w.path("out/a")))
	w.Replies["files get"] = reply{Out: archive.Bytes(), Status: 3}
	w.expect("files get data a --to second", 3, "incomplete")
}
