package iscsi

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/fstest"
)

const nameFile = "etc/iscsi/initiatorname.iscsi"

func filesOf(texts map[string]string) fstest.MapFS {
	root := fstest.MapFS{}
	for name, text := range texts {
		root[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return root
}

func TestStartProblem(t *testing.T) {
	const checks = "lib/open-iscsi/startup-checks.sh"
	for _, c := range []struct {
		files map[string]string
		want  string
	}{
		{nil, "/etc/iscsi/initiatorname.iscsi is missing"},
		{map[string]string{"usr/lib/systemd/system/iscsi-init.service": ""}, ""},
		{map[string]string{nameFile: "#InitiatorName=iqn.a\nInitiatorName=\n"}, "/etc/iscsi/initiatorname.iscsi has no InitiatorName"},
		{map[string]string{nameFile: "## Text\nInitiatorName=iqn.a\n"}, ""},
		{map[string]string{nameFile: "GenerateName=yes", checks: "", "etc/iscsi/iscsid.conf": ""}, ""},
		{map[string]string{nameFile: "GenerateName=yes", checks: ""}, "/etc/iscsi/iscsid.conf is missing"},
	} {
		if cause, remedy := StartProblem(filesOf(c.files)); cause != c.want || (remedy == "") != (cause == "") {
			t.Errorf("%v: got %q and %q, want %q", c.files, cause, remedy, c.want)
		}
	}
}

// The files only simulate SELinux. A connection that it denies fails like any other.
func TestLoginFailuresNameTheHostsSetting(t *testing.T) {
	const enforce = "sys/fs/selinux/enforce"
	for _, c := range []struct {
		portal string
		exit   int
		files  map[string]string
		want   string
	}{
		{testPortal, exitDaemonDied, nil, "initiatorname.iscsi is missing: run: echo"},
		{testPortal, exitNoDaemon, nil, "initiatorname.iscsi is missing: run: echo"},
		{testPortal, exitDaemonDied, map[string]string{nameFile: "InitiatorName=a"}, ""},
		{"127.64.0.1:860", exitConnection, map[string]string{enforce: "1"}, "semanage port -a -t iscsi_port_t -p tcp 860"},
		{"192.0.2.10:3261", exitTimeout, map[string]string{enforce: "1"}, "semanage port -a -t iscsi_port_t -p tcp 3261"},
		{"127.64.0.1:860", exitConnection, map[string]string{enforce: "0"}, ""},
		{"127.64.0.1:860", exitAuthorization, map[string]string{enforce: "1"}, ""},
		{testPortal, exitConnection, map[string]string{enforce: "1"}, ""},
	} {
		w := newWorld(t)
		w.serve(map[string]server{c.portal: {Exit: c.exit}})
		a, target := w.attacher(io.Discard), testTarget()
		a.root, target.Portals = filesOf(c.files), []string{c.portal}
		_, err := a.Attach(ctx, target, nil)
		got := fmt.Sprint(err)
		if err == nil || !strings.Contains(got, c.want) || c.want == "" && (strings.Contains(got, "cannot start") || strings.Contains(got, "SELinux")) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestReadyNamesTheMissingInitiatorName(t *testing.T) {
	w := newWorld(t)
	w.set("proc/net/unix", "")
	a := w.attacher(io.Discard)
	a.root = filesOf(nil)
	if err := a.Ready(ctx); !strings.Contains(fmt.Sprint(err), "initiatorname.iscsi is missing") {
		t.Errorf("got %v", err)
	}
}
