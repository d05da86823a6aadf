// Package cases tests failure cases that users of similar storage have reported (see
// docs/development/testing.md). Tests that depend on the kernel run the built daemon in a
// virtual machine (build tag guest). The others use test/inprocess and do not need root.
package cases

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	_ "github.com/tarn-csi/tarn/proto/csi/v0" // registers its messages
)

// plugin is a client for one CSI version. With csi.v0, calls that exist only in csi.v1 fail.
type plugin struct {
	csi.IdentityClient
	csi.ControllerClient
	csi.NodeClient
	version string
}

func inV1(conn grpc.ClientConnInterface) plugin {
	return plugin{csi.NewIdentityClient(conn), csi.NewControllerClient(conn), csi.NewNodeClient(conn), "v1"}
}

func inV0(conn grpc.ClientConnInterface) plugin {
	p := inV1(v0Adapter{conn})
	p.version = "v0"
	return p
}

// v0Adapter translates csi.v1 calls to csi.v0 by field name, so that one test covers both
// versions. It is independent of the driver's own adapter.
type v0Adapter struct{ conn grpc.ClientConnInterface }

func (w v0Adapter) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, fmt.Errorf("csi.v0 has no streams")
}

func (w v0Adapter) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	name := method[strings.LastIndexByte(method, '/')+1:]
	if name == "NodeGetInfo" {
		method, name = "/csi.v1.Node/NodeGetId", "NodeGetId"
	}
	request, err := oldMessage(name + "Request")
	if err != nil {
		return err
	}
	response, err := oldMessage(name + "Response")
	if err != nil {
		return err
	}
	names := renamed(name)
	if err := convertMessage(request, args.(proto.Message), func(s string) string { return names[s] }, false); err != nil {
		return fmt.Errorf("csi.v0 cannot say this: %w", err)
	}
	if err := w.conn.Invoke(ctx, strings.Replace(method, "csi.v1", "csi.v0", 1), request, response, opts...); err != nil {
		return err
	}
	back := map[string]string{"id": "volume_id", "attributes": "volume_context", "publish_info": "publish_context"}
	if err := convertMessage(reply.(proto.Message), response, func(s string) string { return back[s] }, true); err != nil {
		return err
	}
	if r, ok := reply.(*csi.ValidateVolumeCapabilitiesResponse); ok {
		f := response.ProtoReflect()
		if f.Get(f.Descriptor().Fields().ByName("supported")).Bool() {
			r.Confirmed = &csi.ValidateVolumeCapabilitiesResponse_Confirmed{}
		}
	}
	return nil
}

// renamed maps request fields to their csi.v0 names.
func renamed(rpc string) map[string]string {
	names := map[string]string{"volume_context": "volume_attributes", "publish_context": "publish_info"}
	switch rpc {
	case "CreateVolume", "DeleteVolume":
		names["secrets"] = "controller_" + strings.ToLower(strings.TrimSuffix(rpc, "Volume")) + "_secrets"
	case "ControllerPublishVolume":
		names["secrets"] = "controller_publish_secrets"
	case "ControllerUnpublishVolume":
		names["secrets"] = "controller_unpublish_secrets"
	case "NodeStageVolume":
		names["secrets"] = "node_stage_secrets"
	case "NodePublishVolume":
		names["secrets"] = "node_publish_secrets"
	}
	return names
}

func oldMessage(name string) (proto.Message, error) {
	t, err := protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName("csi.v0." + name))
	if err != nil {
		return nil, fmt.Errorf("csi.v0 has no %s: %w", name, err)
	}
	return t.New().Interface(), nil
}

// convertMessage copies a message field by field into another version. Unknown fields are an
// error unless leaveOut is set.
func convertMessage(to, from proto.Message, rename func(string) string, leaveOut bool) error {
	raw, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(from)
	if err != nil {
		return err
	}
	var fields map[string]any
	if err := json.Unmarshal(raw, &fields); err != nil {
		return err
	}
	if raw, err = json.Marshal(rekey(fields, rename)); err != nil {
		return err
	}
	return protojson.UnmarshalOptions{DiscardUnknown: leaveOut}.Unmarshal(raw, to)
}

// userData lists the map fields, whose keys must not be renamed.
var userData = []string{"parameters", "attributes", "publish_info", "volume_attributes", "volume_context", "publish_context"}

func rekey(v any, rename func(string) string) any {
	switch v := v.(type) {
	case map[string]any:
		out := map[string]any{}
		for key, value := range v {
			if !isUserData(key) {
				value = rekey(value, rename)
			}
			if other := rename(key); other != "" {
				key = other
			}
			out[key] = value
		}
		return out
	case []any:
		for k := range v {
			v[k] = rekey(v[k], rename)
		}
	}
	return v
}

func isUserData(key string) bool {
	if strings.HasSuffix(key, "secrets") {
		return true
	}
	return slices.Contains(userData, key)
}
