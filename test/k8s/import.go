package main

import (
	"context"
	"fmt"
	"regexp"
	"slices"
)

const switchPage = "docs/migrating.md"

// libraryPath matches a file in the output of ldd.
var libraryPath = regexp.MustCompile(`/\S+`)

// runImports plays one scenario, or both. Together, they can exceed the time that a piece of the qualification has.
func (c *cluster) runImports(ctx context.Context, scenario string) error {
	switch scenario {
	case "":
		return c.run(ctx, c.startsOtherDrivers, c.changesPort, c.importsClaims, c.interruptsImports, c.finishesImports, c.checksOtherClaims)
	case "Moves":
		return c.run(ctx, c.startsOtherDrivers, c.changesPort, c.importsClaims, c.finishesImports, c.checksOtherClaims)
	case "Kills":
		return c.run(ctx, c.startsOtherDrivers, c.changesPort, c.interruptsImports, c.checksOtherClaims)
	}
	return fmt.Errorf("the scenario %q is unknown: set SCENARIOS to Moves or Kills", scenario)
}

// importSteps returns steps of one file in the folder import.
func (c *cluster) importSteps(file string, titles ...string) []act {
	var steps []act
	for _, title := range titles {
		steps = append(steps, c.shellStep("import/"+file, title))
	}
	return steps
}

// startsOtherDrivers lets democratic-csi and zfs-localpv serve claims, and installs Tarn beside them.
func (c *cluster) startsOtherDrivers(ctx context.Context) error {
	return c.acts(ctx, append([]act{
		{"kube-scheduler", c.startScheduler},
		c.release(firstVersion),
		{"images of Tarn, the sidecars and cp", c.writeImportImages},
		{"the storage host joins", func(ctx context.Context) (string, error) { return c.startNode(ctx, nodeName) }},
		{"roles of the snapshot-controller", c.allowSnapshotController},
		{"snapshot-controller", c.startSnapshotController},
	}, c.importSteps("setup.sh",
		"the other drivers start",
		"they create volumes",
		"pods write to them",
		"install Tarn beside them",
	)...)...)
}

// writeImportImages adds a stand-in for the image of the manual's copy Job, with this machine's GNU cp.
func (c *cluster) writeImportImages(ctx context.Context) (string, error) {
	libraries, err := c.output(ctx, "ldd", "/bin/cp")
	if err != nil {
		return "", err
	}
	return c.writeImagesWith(ctx, []image{
		{name: shell, program: c.program("busybox"), links: slices.Concat(tools, []string{"chmod", "chown", "ln", "md5sum", "mkdir", "stat"})},
		{name: "docker.io/library/debian:12-slim", program: "/bin/cp", files: libraryPath.FindAllString(libraries, -1)},
	}, c.userFile("tarn-"+firstVersion+".oci.tar"))
}

// changesPort removes the obstacles that each user with iSCSI meets.
func (c *cluster) changesPort(ctx context.Context) error {
	return c.acts(ctx, c.importSteps("obstacles.sh", "a pod and the port are in the way", "give Tarn another port")...)
}

// importsClaims meets the other obstacles, and then moves five kinds of claim to Tarn and back.
func (c *cluster) importsClaims(ctx context.Context) error {
	return c.acts(ctx, slices.Concat(
		c.importSteps("obstacles.sh",
			"obstacles change nothing",
			"a clone passes the claims with obstacles",
		),
		c.importSteps("moves.sh",
			"import five claims",
			"a pod finds its data with Tarn",
			"undo the imports",
			"the old drivers serve the newer data",
		),
	)...)
}

// interruptsImports kills the plugin between its steps.
func (c *cluster) interruptsImports(ctx context.Context) error {
	return c.acts(ctx, c.importSteps("kills.sh",
		"repeat commands after early kills",
		"repeat commands after late kills",
		"killed imports are undone",
		"imports of disks are killed",
		"a claim returns with its old class",
		"a killed finish is repeated",
	)...)
}

// finishesImports leaves the old drivers for good, by import and by copy.
func (c *cluster) finishesImports(ctx context.Context) error {
	return c.acts(ctx, slices.Concat(
		c.importSteps("moves.sh",
			"import five claims",
			"a VolumeSnapshot or a clone prevents the undo",
			"finish the imports",
			"a claim grows beyond its old quota",
		),
		c.importSteps("copy.sh", "a disk has all kinds of files"),
		[]act{
			// sectionOf indents the containers as in a Pod.
			c.sectionOf(switchPage, "Copy from other storage", "\n  containers:", "\n      containers:"),
			c.sectionOf(switchPage, "Keep the claim's name"),
		},
		c.importSteps("copy.sh", "the copy is equal"),
	)...)
}

// checksOtherClaims requires that the claims that stayed with their driver have noticed nothing.
func (c *cluster) checksOtherClaims(ctx context.Context) error {
	return c.acts(ctx, slices.Concat(
		c.importSteps("moves.sh", "the other claims were served throughout"),
		[]act{{"nothing was forbidden", c.checkPods}},
	)...)
}
