package rig

import (
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// MustPublish publishes a volume and returns the publish context.
func (e *Env) MustPublish(r publish.Request) map[string]string {
	e.T.Helper()
	info, err := e.Publish(e.T.Context(), r)
	Must(e.T, err)
	return info
}

// Opened lists the NFS clients and iSCSI initiators that currently have access.
func (e *Env) Opened() []string {
	var list []string
	for _, line := range e.Exports() {
		path, client, _ := strings.Cut(line, "\t")
		host, options, _ := strings.Cut(client, "(")
		list = append(list, path[strings.LastIndexByte(path, '/')+1:]+" "+host+" "+options[:2])
	}
	for _, line := range e.Targets() {
		_, rest, ok := strings.Cut(line, "/acls/")
		if name, end, _ := strings.Cut(rest, "/"); ok && name != "" && end == "" {
			list = append(list, NodeOf(name))
		}
	}
	slices.Sort(list)
	return list
}

// NodeOf returns the node's name in an initiator name. It returns any other client unchanged.
func NodeOf(client string) string {
	_, rest, isInitiator := strings.Cut(client, ":node:")
	if !isInitiator {
		return client
	}
	node, _, _ := strings.Cut(rest, ":")
	return node
}

// WantOpened checks the result of Opened.
func (e *Env) WantOpened(want ...string) {
	e.T.Helper()
	if got := e.Opened(); !slices.Equal(got, want) {
		e.T.Errorf("open to %q, want %q", got, want)
	}
}

// StrayUUID is a valid UUID that no volume has.
const StrayUUID = "0123456789abcdef0123456789abcdef"

// Opening returns the entry that Opened lists when volume v is exported to a node.
func Opening(protocol, node string) string {
	name, addr, _ := strings.Cut(node, "@")
	if protocol == volume.NFS {
		return "v " + addr + " rw"
	}
	return name
}
