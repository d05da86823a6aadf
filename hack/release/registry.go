package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// registry is the place in an OCI registry that receives the image and the chart.
type registry struct {
	prefix         string // HOST/OWNER
	user, password string // without them, skopeo uses the user's own login
}

// registryPrefix requires a dot or a port in the host. skopeo would send any other name to Docker Hub.
var registryPrefix = regexp.MustCompile(`^[a-z0-9-]+((\.[a-z0-9-]+)+(:\d+)?|:\d+)(/[a-z0-9][\w.-]*)*$`)

func registryFromEnvironment() (registry, error) {
	prefix, err := required("REGISTRY")
	// The names of GitHub's users can have capitals, and the names of images cannot.
	g := registry{strings.ToLower(strings.TrimSuffix(prefix, "/")), os.Getenv("REGISTRY_USER"), os.Getenv("REGISTRY_PASSWORD")}
	switch {
	case err != nil:
		return g, err
	case !registryPrefix.MatchString(g.prefix):
		return g, fmt.Errorf("REGISTRY is %q: use a form such as registry.example.com/owner", prefix)
	case (g.user == "") != (g.password == ""):
		return g, errors.New("only one of REGISTRY_USER and REGISTRY_PASSWORD is set: set both or neither")
	}
	return g, nil
}

func (g registry) image() string { return g.prefix + "/tarn" }
func (g registry) chart() string { return g.prefix + "/charts/tarn" }

// push sends the image before the chart that refers to it.
func (g registry) push(r *release) (err error) {
	chart, err := r.chartArtifact()
	if err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "tarn-publish-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	archive := filepath.Join(work, "oci.tar")
	args := []string{"--command-timeout", requestTimeout.String(), "copy", "--quiet", "--all", "--preserve-digests"}
	if g.user != "" {
		authFile := filepath.Join(work, "auth.json")
		if err := g.login(authFile); err != nil {
			return err
		}
		args = append(args, "--authfile", authFile)
	}
	send := func(content []byte, repository string) error {
		if err := os.WriteFile(archive, content, 0o600); err != nil {
			return err
		}
		fmt.Println("pushing", repository+":"+r.version)
		_, err := output("skopeo", append(args, "oci-archive:"+archive, "docker://"+repository+":"+r.version)...)
		return err
	}
	if err := send(r.out[r.imageName()], g.image()); err != nil {
		return err
	}
	return send(chart, g.chart())
}

// login stores the credentials in a file, which keeps them out of command lines and errors.
func (g registry) login(authFile string) error {
	host, _, _ := strings.Cut(g.prefix, "/")
	cmd := exec.Command("skopeo", "--command-timeout", requestTimeout.String(), "login", "--authfile", authFile, "--username", g.user, "--password-stdin", host)
	cmd.Stdin, cmd.Stderr = strings.NewReader(g.password), os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("cannot log in to %s: %w", host, err)
	}
	return nil
}
