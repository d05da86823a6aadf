package csi

import (
	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"

	v0 "github.com/tarn-csi/tarn/pkg/csi/v0"
	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
)

// Register registers the services of both CSI versions on a gRPC server. Pass a nil
// controller or a nil node to omit that service.
func Register(server *grpc.Server, identity *Identity, controller *Controller, node *Node) {
	csi.RegisterIdentityServer(server, identity)
	csiv0.RegisterIdentityServer(server, v0.NewIdentity(identity))
	if controller != nil {
		RegisterController(server, controller, &GroupController{Volumes: controller.Volumes})
	}
	if node != nil {
		csi.RegisterNodeServer(server, node)
		csiv0.RegisterNodeServer(server, v0.NewNode(node))
	}
}

// RegisterController registers the controller services of both CSI versions.
func RegisterController(server *grpc.Server, controller v0.Controller, groups csi.GroupControllerServer) {
	csi.RegisterControllerServer(server, controller)
	csi.RegisterGroupControllerServer(server, groups)
	csiv0.RegisterControllerServer(server, v0.NewController(controller))
}
