// Command flux applies the manifests on its input as Flux's kustomize-controller does, with Flux's own library.
// test/owners runs it. It is a module of its own, so that Tarn does not depend on that library.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/fluxcd/pkg/ssa"
	"github.com/fluxcd/pkg/ssa/normalize"
	"github.com/fluxcd/pkg/ssa/utils"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const manager = "kustomize-controller"

// takenOver lists the managers whose fields kustomize-controller makes its own (apply in kustomization_controller.go).
// A name also matches each longer name that starts with it.
var takenOver = []ssa.FieldManager{
	{Name: "kubectl", OperationType: metav1.ManagedFieldsOperationApply},
	{Name: "kubectl", OperationType: metav1.ManagedFieldsOperationUpdate},
	{Name: "before-first-apply", OperationType: metav1.ManagedFieldsOperationUpdate},
	{Name: manager, OperationType: metav1.ManagedFieldsOperationUpdate},
}

func main() {
	force := flag.Bool("force", false, "delete and recreate an object if an immutable field differs")
	flag.Parse()
	if err := apply(*force); err != nil {
		fmt.Fprintln(os.Stderr, "flux:", err)
		os.Exit(1)
	}
}

func apply(force bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		return err
	}
	cluster, err := client.New(config, client.Options{})
	if err != nil {
		return err
	}
	objects, err := utils.ReadObjects(os.Stdin)
	if err != nil {
		return err
	}
	if err := normalize.UnstructuredList(objects); err != nil {
		return err
	}
	resources := ssa.NewResourceManager(cluster, nil, ssa.Owner{Field: manager, Group: "kustomize.toolkit.fluxcd.io"})
	resources.SetOwnerLabels(objects, "apps", "flux-system")
	options := ssa.DefaultApplyOptions()
	options.Force = force
	options.Cleanup = ssa.ApplyCleanupOptions{Annotations: []string{corev1.LastAppliedConfigAnnotation}, FieldManagers: takenOver}
	changes, err := resources.ApplyAll(ctx, objects, options)
	if err == nil {
		fmt.Println(changes)
	}
	return err
}
