package main

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/kube"
)

// sidecarTokenCommand returns the hidden command of an init container. The sidecars exit without a
// token, so the first one must exist before they start. The daemon then renews it.
func sidecarTokenCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "sidecar-token ACCOUNT DIRECTORY",
		Short:  "Store a token of the sidecars' service account",
		Hidden: true,
		Args:   cobra.ExactArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			own, err := kube.Open("")
			if own == nil {
				return errors.Join(err, errors.New("cannot reach the Kubernetes API: mount the pod's service account"))
			}
			return kube.SidecarToken{API: own, Account: args[0], Dir: args[1]}.Write(c.Context())
		},
	}
}
