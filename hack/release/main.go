// Command release builds and publishes the files of a release from the checkout in the working directory.
// The same commit and Go version always produce the same bytes.
package main

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	module     = "github.com/tarn-csi/tarn"
	homepage   = "https://" + module
	summary    = "CSI plugin: ZFS pools as container storage, over NFS and iSCSI"
	license    = "Apache-2.0"
	maintainer = "The Tarn authors <tarn-csi@users.noreply.github.com>"
)

// files maps file names to their content.
type files map[string][]byte

func (f files) names() []string { return slices.Sorted(maps.Keys(f)) }

// release holds the inputs and the results of one build.
type release struct {
	version     string // a semantic version without "v"
	commit      string
	time        time.Time // the commit's time, which all timestamps use
	image       string    // the name of the image, without a tag
	isPublished bool      // a registry has the image under that name
	source      string    // the URL of the repository
	arches      []string
	libraries   []library
	work        string // a temporary directory
	out         files
}

func newRelease(arches ...string) *release {
	return &release{image: defaultImage, source: homepage, arches: arches, out: files{}}
}

// defaultParts omits the plugin, whose cross-compilations only a published release needs.
const defaultParts = "deb,rpm,chart,image,sbom"

var parts = map[string]func(*release) error{
	"deb":    (*release).addDebs,
	"rpm":    (*release).addRPMs,
	"chart":  (*release).addChart,
	"image":  (*release).addImage,
	"sbom":   (*release).addSBOM,
	"plugin": (*release).addPlugin,
}

func main() {
	version := flag.String("version", "", "version, such as 1.2.0 (default: from "+versionFile+")")
	arches := flag.String("arch", "amd64,arm64", "architectures")
	only := flag.String("only", "", "parts to build in addition to the binaries (default: "+defaultParts+", and plugin with -publish)")
	out := flag.String("out", "build/release", "output directory")
	publish := flag.Bool("publish", false, "also publish the release to $REGISTRY and $RELEASE_API")
	set := flag.Bool("set-version", false, "write the version into the checkout, and build nothing")
	flag.Parse()
	var err error
	switch r := newRelease(strings.Split(*arches, ",")...); {
	case *set:
		err = setVersion(*version)
	case *publish:
		err = r.publish(*version, strings.Split(cmp.Or(*only, defaultParts+",plugin"), ","), *out)
	default:
		err = r.build(*version, strings.Split(cmp.Or(*only, defaultParts), ","), *out)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func (r *release) build(version string, only []string, dir string) (err error) {
	if err := r.identify(version); err != nil {
		return err
	}
	if r.work, err = os.MkdirTemp("", "tarn-release-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(r.work)) }()
	for _, arch := range r.arches {
		path, err := r.compile("linux", arch)
		if err != nil {
			return err
		}
		if r.out[r.binaryName(arch)], err = os.ReadFile(path); err != nil {
			return err
		}
	}
	if r.libraries, err = r.findLibraries("tarn", "linux"); err != nil {
		return err
	}
	r.out["tarn-"+r.version+"-notices.txt"] = r.notices()
	for _, name := range only {
		add, known := parts[name]
		if !known {
			return fmt.Errorf("the part %q is unknown: use %v", name, slices.Sorted(maps.Keys(parts)))
		}
		if err := add(r); err != nil {
			return fmt.Errorf("cannot build the %s: %w", name, err)
		}
	}
	return r.write(dir)
}

func (r *release) binaryName(arch string) string { return "tarn-" + r.version + "-linux-" + arch }

func (r *release) compile(system, arch string) (string, error) {
	return r.compileProgram("tarn", system, arch)
}

// compileProgram builds a static binary once and returns its path.
func (r *release) compileProgram(name, system, arch string) (string, error) {
	path := filepath.Join(r.work, name+"-"+system+"-"+arch)
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	_, err := goFor(system, arch, "build", "-buildvcs=false", "-o", path,
		"-tags", "disable_pgv", "-ldflags", fmt.Sprintf("-s -w -X %[1]s/pkg/base/version.Version=v%[2]s -X %[1]s/pkg/base/version.Commit=%[3]s", module, r.version, r.commit), "./cmd/"+name)
	return path, err
}

// goFor runs go for a platform. It overrides the user's Go settings that would change the result.
func goFor(system, arch string, args ...string) (string, error) {
	env := []string{"CGO_ENABLED=0", "GOOS=" + system, "GOARCH=" + arch, "GOAMD64=v1", "GOARM64=v8.0", "GOFLAGS=-trimpath", "GOWORK=off"}
	return output("env", slices.Concat(env, []string{"hack/go"}, args)...)
}

// write stores the results and their checksums in dir, in place of an earlier release.
func (r *release) write(dir string) error {
	if err := errors.Join(os.MkdirAll(dir, 0o755), removeRelease(dir)); err != nil {
		return err
	}
	var sums []byte
	for _, name := range r.out.names() {
		sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(r.out[name]), name)
	}
	r.out["SHA256SUMS"] = sums
	for _, name := range r.out.names() {
		mode := os.FileMode(0o644)
		if strings.HasPrefix(name, r.binaryName("")) {
			mode = 0o755
		}
		if err := os.WriteFile(filepath.Join(dir, name), r.out[name], mode); err != nil {
			return err
		}
		fmt.Println(filepath.Join(dir, name))
	}
	return nil
}

// removeRelease deletes the files that SHA256SUMS in dir lists.
func removeRelease(dir string) error {
	sums, err := os.ReadFile(filepath.Join(dir, "SHA256SUMS"))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for line := range strings.Lines(string(sums)) {
		if _, name, _ := strings.Cut(strings.TrimSpace(line), "  "); strings.HasPrefix(name, "tarn") || strings.HasPrefix(name, pluginName) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, name)))
		}
	}
	return err
}

// output runs a program and returns its standard output without surrounding white space.
func output(program string, args ...string) (string, error) {
	cmd := exec.Command(program, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("cannot run %s: %w", cmd, err)
	}
	return strings.TrimSpace(string(out)), nil
}
