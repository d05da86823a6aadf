package main

import (
	"errors"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/kube"
)

// bindClasses adds --storage-class, and returns the function that parses it.
func bindClasses(c *cobra.Command, usage string) func() (kube.Classes, error) {
	names := c.Flags().StringSlice("storage-class", nil, usage)
	return func() (kube.Classes, error) { return kube.ParseClasses(*names) }
}

// bindConfigAndClasses is like bindClasses, but also adds and loads the configuration.
func bindConfigAndClasses(c *cobra.Command, usage string) func() (config.Config, kube.Classes, error) {
	flags, parse := config.Bind(c.Flags()), bindClasses(c, usage)
	return func() (config.Config, kube.Classes, error) {
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return cfg, nil, err
		}
		classes, err := parse()
		return cfg, classes, err
	}
}

func bindPVOnly(c *cobra.Command) *bool {
	return c.Flags().Bool("pv-only", false, help.Flag("pv-only"))
}

// printBoundVolumes prints PersistentVolumes and their claims to w, and the warnings to stderr.
// With omitsClaims, stderr gets the rule by which each claim must bind instead.
func printBoundVolumes(c *cobra.Command, w io.Writer, driver string, classes kube.Classes, omitsClaims bool, volumes ...record.Recoverable) error {
	objects, warnings := kube.PersistentVolumes(driver, volumes, classes)
	if slices.ContainsFunc(objects, func(o kube.PersistentVolume) bool { return o.Spec.ClaimRef != nil && o.Spec.StorageClass == "" }) {
		warnings = append(warnings, "a claim without a storage class cannot grow: pass --storage-class")
	}
	printWarnings(c, warnings...)
	if !omitsClaims {
		return errors.Join(kube.WriteManifests(w, objects), kube.WriteBoundClaims(w, objects))
	}
	for _, o := range objects {
		if ref := o.Spec.ClaimRef; ref != nil {
			c.PrintErrln("tarn:", help.BindingRule(ref.Namespace+"/"+ref.Name, o.Spec.Capacity.Storage, o.Spec.VolumeMode, o.Spec.AccessModes))
		}
	}
	return kube.WriteManifests(w, objects)
}
