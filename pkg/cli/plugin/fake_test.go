package plugin

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/cli/podexec"
	"github.com/tarn-csi/tarn/pkg/cli/ui/tunnel"
)

// TestMain lets the test binary act as the plugin, kubectl and tarn, which share the working directory.
func TestMain(m *testing.M) {
	switch filepath.Base(os.Args[0]) {
	case "kubectl-tarn", "kubectl_complete-tarn":
		if limit, err := time.ParseDuration(os.Getenv("OVERVIEW_TIMEOUT")); err == nil {
			overviewTimeout = limit
		}
		os.Exit(Main())
	case "kubectl":
		os.Exit(loadCluster().kubectl(os.Args[1:]))
	case "tarn":
		// A terminal's signal does not reach a pod, so the command must not end before the plugin has the signal.
		must(0, syscall.Setpgid(0, 0))
		os.Exit(loadCluster().tarn(os.Args[1:]))
	}
	os.Exit(m.Run())
}

const healthyStatus = `{"problems": [], "hosts": [{"name": "a", "version": "v0.5.0"}],
	"pools": [{"name": "tank", "host": "a", "state": "ONLINE", "usedBytes": 0, "availableBytes": 1099511627776, "volumes": 1, "inTrash": 0}],
	"claims": {"total": 1, "withSnapshots": 0, "withBackup": 0, "withStandby": 0}}`

const healthyPage = `<p class="state" id="state"><span class="badge good">healthy</span></p><main></main>`

type reply struct {
	Out    []byte
	Err    string
	Status int
	Hangs  bool
}

type cluster struct {
	// Objects has keys of the form RESOURCE/NAMESPACE/NAME.
	Objects map[string]map[string]any
	// Replies has parts of "POD: ARGUMENTS" as its keys. The first match in sorted order counts.
	Replies map[string]reply
	// Forbidden is a regular expression for the command lines of kubectl that fail.
	Forbidden string
	IsBroken  bool
	// IsReplaced turns this into another cluster once a command has run.
	IsReplaced bool
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func loadCluster() (c *cluster) {
	must(0, json.Unmarshal(must(os.ReadFile("cluster")), &c))
	return c
}

func record(line string) {
	f := must(os.OpenFile("log", os.O_WRONLY|os.O_APPEND, 0))
	defer f.Close()
	fmt.Fprintln(f, line)
}

func fail(status int, message string) int {
	fmt.Fprintln(os.Stderr, message)
	return status
}

func (c *cluster) kubectl(args []string) int {
	line := strings.Join(args, " ")
	record("kubectl " + line)
	flags, words := map[string]string{}, []string{}
	for _, arg := range args {
		if name, value, _ := strings.Cut(arg, "="); strings.HasPrefix(arg, "--") {
			flags[name] = value
		} else {
			words = append(words, arg)
		}
	}
	switch {
	case words[0] == "config":
		fmt.Print(`{"current-context": "prod", "contexts": [{"name": "prod", "context": {"namespace": "shop"}}, {"name": "lab"}]}`)
	case flags["--context"] == "" && flags["--output"] != "name":
		return fail(1, "error: the context is not pinned")
	case c.Forbidden != "" && regexp.MustCompile(c.Forbidden).MatchString(line):
		return fail(1, "Error from server (Forbidden): denied")
	case words[0] == "get" && flags["--all-namespaces"] == "true":
		c.get(words[1]+"/", nil, flags["--output"])
	case words[0] == "delete":
		c.remove(flags["--raw"])
	case words[0] == "get":
		c.get(words[1]+"/"+flags["--namespace"]+"/", words[2:], flags["--output"])
	case words[0] == "logs":
		fmt.Println("the last line of", words[1])
	case words[0] == "create":
		var object map[string]any
		must(0, yaml.NewDecoder(os.Stdin).Decode(&object))
		meta := object["metadata"].(map[string]any)
		namespace, _ := meta["namespace"].(string)
		c.Objects[strings.ToLower(fmt.Sprintf("%ss/%s/%s", object["kind"], namespace, meta["name"]))] = object
		record("created " + string(must(json.Marshal(object))))
		must(0, os.WriteFile("cluster", must(json.Marshal(c)), 0o600))
	case words[0] == "patch":
		record("patched " + string(must(os.ReadFile(flags["--patch-file"]))))
		fmt.Println("{}")
	case words[0] == "exec":
		if c.IsReplaced {
			c.Objects["pods/tarn/"+words[1]]["metadata"].(map[string]any)["uid"] = "other"
			must(0, os.WriteFile("cluster", must(json.Marshal(c)), 0o600))
		}
		os.Setenv("POD", words[1])
		return c.exec(args[slices.Index(args, "/tarn")+1:], flags["--stdin"] == "true")
	default:
		panic(line)
	}
	return 0
}

// remove ignores a dry run, which has no URL.
func (c *cluster) remove(url string) {
	if url == "" {
		return
	}
	parts := strings.Split(strings.TrimPrefix(url, "/api/v1/"), "/")
	key := parts[0] + "//" + parts[1]
	if parts[0] == "namespaces" {
		key = parts[2] + "/" + parts[1] + "/" + parts[3]
	}
	delete(c.Objects, key)
	record("removed " + key)
	must(0, os.WriteFile("cluster", must(json.Marshal(c)), 0o600))
}

func (c *cluster) get(prefix string, names []string, format string) {
	var items []any
	for _, key := range slices.Sorted(maps.Keys(c.Objects)) {
		switch {
		case !strings.HasPrefix(key, prefix):
		case format == "name":
			fmt.Println(key)
		case len(names) > 0 && key == prefix+names[0]:
			json.NewEncoder(os.Stdout).Encode(c.Objects[key])
		default:
			items = append(items, c.Objects[key])
		}
	}
	if len(names) == 0 && format == "json" {
		json.NewEncoder(os.Stdout).Encode(map[string]any{"items": items})
	}
}

func (c *cluster) exec(args []string, hasInput bool) int {
	switch {
	case args[0] != "remote":
		if status := c.tarn(args); status != 0 {
			return fail(status, fmt.Sprint("command terminated with exit code ", status))
		}
	case c.IsBroken || !hasInput:
		fmt.Print(podexec.Greeting)
	default:
		must(0, podexec.Serve(context.Background(), os.Stdin, os.Stdout, "tarn"))
	}
	return 0
}

func (c *cluster) tarn(args []string) int {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt)
	line := os.Getenv("POD") + ": " + strings.Join(args, " ")
	record("ran " + line)
	if args[0] == "ui" {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
		defer stop()
		must(0, tunnel.Serve(ctx, os.Stdin, os.Stdout, func(context.Context, string) tunnel.Page {
			return tunnel.Page{Status: http.StatusOK, Body: []byte(healthyPage)}
		}))
		return 0
	}
	record(fmt.Sprintf("input %q", must(io.ReadAll(os.Stdin))))
	for _, key := range slices.Sorted(maps.Keys(c.Replies)) {
		if r := c.Replies[key]; strings.Contains(line, key) {
			os.Stderr.WriteString(r.Err)
			if os.Stdout.Write(r.Out); r.Hangs {
				select {
				case <-signals:
				case <-time.After(time.Minute):
					return 99
				}
			}
			return r.Status
		}
	}
	if args[0] == "status" {
		fmt.Print(healthyStatus)
	}
	return 0
}
