package cases

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
)

// The keys of a secret, in open-iscsi's names.
const (
	keyUser, keyPassword             = "node.session.auth.username", "node.session.auth.password"
	keyMutualUser, keyMutualPassword = "node.session.auth.username_in", "node.session.auth.password_in"
)

// sentinel is the prefix of every secret in a request.
const sentinel = "sentinel-of-"

// words lists the secrets or secret prefixes to search for.
type words []string

func (w words) in(text string) (at int) {
	for _, word := range w {
		if at = strings.Index(text, word); at >= 0 {
			return at
		}
	}
	return -1
}

// wantNoneIn fails the test if text contains a secret.
func (w words) wantNoneIn(t *testing.T, what, text string) {
	t.Helper()
	if at := w.in(text); at >= 0 {
		t.Errorf("a secret is in %s: %s", what, text[max(0, at-200):min(len(text), at+80)])
	}
}

// files returns the files below dirs that contain a secret. It ignores unreadable files,
// such as write-only kernel attributes.
func (w words) files(t *testing.T, dirs ...string) (list []string) {
	t.Helper()
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return nil //nolint:nilerr // the file was removed during the walk
			}
			if b, err := os.ReadFile(path); err == nil && w.in(string(b)) >= 0 {
				list = append(list, path)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(list)
	return list
}

// secretsOf returns a request's secrets field, or nil. csi.v1 marks the field with an
// option, and csi.v0 by its name.
func secretsOf(m protoreflect.MessageDescriptor) protoreflect.FieldDescriptor {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		o, ok := f.Options().(*descriptorpb.FieldOptions)
		if strings.HasSuffix(string(f.Name()), "secrets") || ok && proto.GetExtension(o, csi.E_CsiSecret).(bool) {
			return f
		}
	}
	return nil
}

// callsWithSecrets returns the RPCs of both versions that take secrets. It omits streaming
// RPCs, which the driver does not implement.
func callsWithSecrets() (list []protoreflect.MethodDescriptor) {
	for _, file := range []protoreflect.FileDescriptor{csiv0.File_csi_v0_csi_proto, csi.File_csi_proto} {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for k := range methods.Len() {
				if m := methods.Get(k); !m.IsStreamingServer() && secretsOf(m.Input()) != nil {
					list = append(list, m)
				}
			}
		}
	}
	return list
}

func pathOf(m protoreflect.MethodDescriptor) string {
	return "/" + string(m.Parent().FullName()) + "/" + string(m.Name())
}

// sentinels is a client that adds a recognizable secret to each request that takes secrets.
type sentinels struct {
	conn *grpc.ClientConn
	// succeeded holds the RPCs that received a secret and succeeded.
	succeeded map[string]bool
	// answers are the texts of all answers.
	answers []string
}

func newSentinels(t *testing.T, endpoint string) *sentinels {
	t.Helper()
	s := &sentinels{succeeded: map[string]bool{}}
	var err error
	s.conn, err = grpc.NewClient(endpoint, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithUnaryInterceptor(s.add))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.conn.Close() })
	return s
}

func (s *sentinels) add(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, next grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	request := proto.Clone(req.(proto.Message))
	field := secretsOf(request.ProtoReflect().Descriptor())
	if field != nil {
		request.ProtoReflect().Mutable(field).Map().Set(protoreflect.ValueOfString("other").MapKey(), protoreflect.ValueOfString(sentinel+method))
	}
	err := next(ctx, method, request, reply, conn, opts...)
	if err != nil {
		s.answers = append(s.answers, method+": "+err.Error())
		return err
	}
	s.answers = append(s.answers, method+": "+prototext.Format(reply.(proto.Message)))
	s.succeeded[method] = field != nil
	return nil
}

// malformed calls each RPC with a request that contains only secrets.
func (s *sentinels) malformed(ctx context.Context, t *testing.T) {
	t.Helper()
	for _, m := range callsWithSecrets() {
		request, response := newMessage(t, m.Input()), newMessage(t, m.Output())
		fields := m.Input().Fields()
		if f := fields.ByName("max_entries"); f != nil { // an empty list request would be valid
			request.ProtoReflect().Set(f, protoreflect.ValueOfInt32(-1))
		}
		if err := s.conn.Invoke(ctx, pathOf(m), request, response); fields.Len() > 1 {
			wantCode(t, "malformed "+pathOf(m), err, "", codes.InvalidArgument)
		}
	}
}

func newMessage(t *testing.T, d protoreflect.MessageDescriptor) proto.Message {
	t.Helper()
	m, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	if err != nil {
		t.Fatal(err)
	}
	return m.New().Interface()
}

// secretLife takes a disk with sentinel passwords through all RPCs of one version that take
// secrets.
type secretLife struct {
	*sentinels
	plugin
	name string
	// dir is where it is staged and published.
	dir string
	// look searches for the sentinels. It runs while the disk is in use and after its deletion.
	look func(inUse bool)
}

// run runs the lifecycle. The login must succeed with the passwords and fail if either is
// missing.
func (l secretLife) run(ctx context.Context, t *testing.T) {
	t.Helper()
	password := func(which string) string { return sentinel + which + "-" + l.version }
	pair := func(password, mutual string) map[string]string {
		return map[string]string{keyUser: "u1", keyPassword: password, keyMutualUser: "u2", keyMutualPassword: mutual}
	}
	right := pair(password("node"), password("target"))
	staging, target := filepath.Join(l.dir, "staging"), filepath.Join(l.dir, "target")
	for _, dir := range []string{l.dir, staging} {
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	made := must[*csi.CreateVolumeResponse](t, "CreateVolume")(l.CreateVolume(ctx, creation(l.name, "iscsi", 64*mib, asBlock())))
	id := made.GetVolume().GetVolumeId()
	node := must[*csi.NodeGetInfoResponse](t, "NodeGetInfo")(l.NodeGetInfo(ctx, &csi.NodeGetInfoRequest{})).GetNodeId()
	info := must[*csi.ControllerPublishVolumeResponse](t, "ControllerPublishVolume")(l.ControllerPublishVolume(ctx, &csi.ControllerPublishVolumeRequest{
		VolumeId: id, NodeId: node, VolumeCapability: asBlock(), Secrets: right})).GetPublishContext()

	stage := &csi.NodeStageVolumeRequest{VolumeId: id, PublishContext: info, StagingTargetPath: staging, VolumeCapability: asBlock()}
	for what, wrong := range map[string]map[string]string{
		"another password":               pair(password("nobody"), password("target")),
		"another password of the target": pair(password("node"), password("nobody")),
	} {
		stage.Secrets = wrong
		_, err := l.NodeStageVolume(ctx, stage)
		wantCode(t, what, err, "", codes.FailedPrecondition)
	}
	stage.Secrets = right
	must[*csi.NodeStageVolumeResponse](t, "NodeStageVolume")(l.NodeStageVolume(ctx, stage))
	must[*csi.NodePublishVolumeResponse](t, "NodePublishVolume")(l.NodePublishVolume(ctx, &csi.NodePublishVolumeRequest{
		VolumeId: id, PublishContext: info, StagingTargetPath: staging, TargetPath: target, VolumeCapability: asBlock()}))
	l.look(true)
	if l.version == "v1" {
		l.onlyInV1(ctx, t, id, target)
	}
	must[*csi.NodeUnpublishVolumeResponse](t, "NodeUnpublishVolume")(l.NodeUnpublishVolume(ctx, &csi.NodeUnpublishVolumeRequest{VolumeId: id, TargetPath: target}))
	must[*csi.NodeUnstageVolumeResponse](t, "NodeUnstageVolume")(l.NodeUnstageVolume(ctx, &csi.NodeUnstageVolumeRequest{VolumeId: id, StagingTargetPath: staging}))
	must[*csi.ControllerUnpublishVolumeResponse](t, "ControllerUnpublishVolume")(l.ControllerUnpublishVolume(ctx, &csi.ControllerUnpublishVolumeRequest{VolumeId: id, NodeId: node}))
	must[*csi.DeleteVolumeResponse](t, "DeleteVolume")(l.DeleteVolume(ctx, &csi.DeleteVolumeRequest{VolumeId: id}))
	l.look(false)

	for _, m := range callsWithSecrets() {
		if path := pathOf(m); strings.Contains(path, "."+l.version+".") && !l.succeeded[path] {
			t.Errorf("%s takes secrets, and was not made with one", path)
		}
	}
}

// onlyInV1 calls the RPCs that take secrets only in csi.v1.
func (l secretLife) onlyInV1(ctx context.Context, t *testing.T, id, target string) {
	t.Helper()
	grown := &csi.CapacityRange{RequiredBytes: 96 * mib}
	must[*csi.ValidateVolumeCapabilitiesResponse](t, "ValidateVolumeCapabilities")(l.ValidateVolumeCapabilities(ctx, &csi.ValidateVolumeCapabilitiesRequest{
		VolumeId: id, VolumeCapabilities: []*csi.VolumeCapability{asBlock()}}))
	must[*csi.ControllerModifyVolumeResponse](t, "ControllerModifyVolume")(l.ControllerModifyVolume(ctx, &csi.ControllerModifyVolumeRequest{
		VolumeId: id, MutableParameters: map[string]string{"zfs.compression": "zstd"}}))
	must[*csi.ControllerExpandVolumeResponse](t, "ControllerExpandVolume")(l.ControllerExpandVolume(ctx, &csi.ControllerExpandVolumeRequest{
		VolumeId: id, CapacityRange: grown, VolumeCapability: asBlock()}))
	must[*csi.NodeExpandVolumeResponse](t, "NodeExpandVolume")(l.NodeExpandVolume(ctx, &csi.NodeExpandVolumeRequest{
		VolumeId: id, VolumePath: target, CapacityRange: grown, VolumeCapability: asBlock()}))
	must[*csi.ControllerGetVolumeHealthResponse](t, "ControllerGetVolumeHealth")(l.ControllerGetVolumeHealth(ctx, &csi.ControllerGetVolumeHealthRequest{VolumeId: id}))
	must[*csi.ControllerListVolumeHealthResponse](t, "ControllerListVolumeHealth")(l.ControllerListVolumeHealth(ctx, &csi.ControllerListVolumeHealthRequest{}))
	must[*csi.NodeGetStorageHealthResponse](t, "NodeGetStorageHealth")(l.NodeGetStorageHealth(ctx, &csi.NodeGetStorageHealthRequest{}))

	snapshot := must[*csi.CreateSnapshotResponse](t, "CreateSnapshot")(l.CreateSnapshot(ctx, &csi.CreateSnapshotRequest{
		Name: l.name, SourceVolumeId: id})).GetSnapshot().GetSnapshotId()
	must[*csi.ListSnapshotsResponse](t, "ListSnapshots")(l.ListSnapshots(ctx, &csi.ListSnapshotsRequest{}))
	must[*csi.GetSnapshotResponse](t, "GetSnapshot")(l.GetSnapshot(ctx, &csi.GetSnapshotRequest{SnapshotId: snapshot}))
	must[*csi.DeleteSnapshotResponse](t, "DeleteSnapshot")(l.DeleteSnapshot(ctx, &csi.DeleteSnapshotRequest{SnapshotId: snapshot}))

	groups := csi.NewGroupControllerClient(l.conn)
	group := must[*csi.CreateVolumeGroupSnapshotResponse](t, "CreateVolumeGroupSnapshot")(groups.CreateVolumeGroupSnapshot(ctx,
		&csi.CreateVolumeGroupSnapshotRequest{Name: l.name + "-group", SourceVolumeIds: []string{id}})).GetGroupSnapshot()
	members := []string{group.GetSnapshots()[0].GetSnapshotId()}
	must[*csi.GetVolumeGroupSnapshotResponse](t, "GetVolumeGroupSnapshot")(groups.GetVolumeGroupSnapshot(ctx,
		&csi.GetVolumeGroupSnapshotRequest{GroupSnapshotId: group.GetGroupSnapshotId(), SnapshotIds: members}))
	must[*csi.DeleteVolumeGroupSnapshotResponse](t, "DeleteVolumeGroupSnapshot")(groups.DeleteVolumeGroupSnapshot(ctx,
		&csi.DeleteVolumeGroupSnapshotRequest{GroupSnapshotId: group.GetGroupSnapshotId(), SnapshotIds: members}))
}

// wantKept fails the test unless files is a single file in dir that only its owner can read.
func wantKept(t *testing.T, dir string, files []string) {
	t.Helper()
	if len(files) != 1 || filepath.Dir(files[0]) != dir {
		t.Errorf("secrets are in %q, want one file in %s", files, dir)
		return
	}
	info, err := os.Stat(files[0])
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o600 {
		t.Errorf("%s has mode %v", files[0], info.Mode())
	}
}
