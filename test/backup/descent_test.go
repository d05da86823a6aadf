//go:build guest && long

package backup

import (
	"bytes"
	"fmt"
	"os/exec"
	"testing"
	"time"
)

// receiveOlderState backs up new data, and then discards it by a forced receive. It returns the volume's content.
func (c *claim) receiveOlderState() string {
	content := c.change()
	c.sh("zfs", "snapshot", c.dataset()+"@a")
	c.sh("zfs", "snapshot", c.dataset()+"@b")
	stream, err := exec.CommandContext(c.deadline(), "zfs", "send", "-i", "@a", c.dataset()+"@b").Output()
	check(c, err)
	c.sh("zfs", "destroy", c.dataset()+"@b")
	c.change()
	c.backup("run shop/"+c.name, 1)
	receive := exec.CommandContext(c.deadline(), "zfs", "receive", "-F", c.dataset())
	receive.Stdin = bytes.NewReader(stream)
	check(c, receive.Run())
	c.wantProperty("written#tarn-backup", "0")
	return content
}

func TestForcedReceive(t *testing.T) {
	h, began := newHost(t, newStore(t)), time.Now()
	defer func() { h.sh("date", "--set", fmt.Sprint("@", began.Add(time.Since(began)).Unix())) }()
	h.sh("date", "--set", "2040-01-05") // no yearly backup becomes due
	claims, _ := h.pair()
	for _, c := range claims {
		content := c.receiveOlderState()
		h.wantUnchanged(c.name, false)
		c.wantBackup(content)
		h.wantUnchanged(c.name, true)
	}
	files := claims[0]
	h.sh("zfs", "destroy", files.dataset()+"@a,b")
	files.receiveOlderState()
	check(t, writeAt(files.path()+"/later", 0, random(9))) // a changed dataset is not searched for in the history
	h.wantUnchanged(files.name, false)
	files.wantBackup(h.content(files.path()))

	h.sh("date", "--set", "2040-02-10")
	for _, b := range h.backup("run", 2) {
		if b.Unchanged || b.Transfer.ReadBytes < changeBytes {
			t.Errorf("after a month, %s was not read: %+v", b.Volume, b.Transfer)
		}
	}
}
