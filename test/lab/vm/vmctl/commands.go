package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/tarn-csi/tarn/test/poll"
)

// Reasons for a requested shutdown.
const (
	askedStop = "the guest was stopped"
	askedKill = "the guest was killed"
)

// reportUp starts a supervisor's report of success. Its warnings follow.
const reportUp = "up\n"

// run boots a guest, runs the command and stops the guest. With --daemon, a supervisor
// process keeps it running.
func run(args []string) (int, error) {
	o, err := parseRun(args)
	if err != nil {
		return 0, err
	}
	if err := selectImage(o.suite); err != nil {
		return 0, err
	}
	if o.daemon {
		return 0, startDaemon(args)
	}
	g, err := launch(o, defaultBootLimits, func(text string) { fmt.Fprintln(os.Stderr, "vm:", text) })
	if err != nil {
		return 0, err
	}
	defer g.end()

	status, err := g.runCommand()
	if err != nil {
		return 0, g.withConsole(err)
	}
	return status, nil
}

func (g *guest) runCommand() (int, error) {
	if err := g.serve(); err != nil {
		return 0, err
	}
	stream, err := g.link.Open()
	if err != nil {
		return 0, g.death()
	}
	status, err := converse(stream, command(g.setup, g.command, nil, g.tty))
	if errors.Is(err, errLost) {
		return 0, g.death()
	}
	if err != nil {
		return 0, err
	}
	how := "sync"
	if len(g.servers) > 0 {
		how = "poweroff" // leave a persistent disk clean
	}
	if err := g.powerOff(how); err != nil {
		fmt.Fprintln(os.Stderr, "vm:", err)
	}
	return status, nil
}

// watch stops the guest on timeout or on a signal.
func (g *guest) watch() (stop func()) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	done := make(chan struct{})
	go func() {
		select {
		case s := <-signals:
			g.kill(&failure{128 + int(s.(syscall.Signal)), "stopped by a signal: " + s.String()})
		case <-time.After(g.timeout):
			g.kill(&failure{exitTimeout, fmt.Sprintf("timeout: not done after %v (--timeout)", g.timeout)})
		case <-g.gone:
		case <-done:
		}
	}()
	return func() { close(done); signal.Stop(signals) }
}

// serve accepts requests on a named guest's socket. The first line is exec, or a request from control.
func (g *guest) serve() error {
	if g.name == "" {
		return nil
	}
	var err error
	g.listen, err = net.Listen("unix", filepath.Join(g.dir, "socket"))
	if err != nil {
		return err
	}
	go func() {
		for {
			conn, err := g.listen.Accept()
			if err != nil {
				return
			}
			go g.answer(conn.(*net.UnixConn))
		}
	}()
	return nil
}

func (g *guest) answer(conn *net.UnixConn) {
	defer conn.Close()
	in := bufio.NewReader(conn)
	word, err := in.ReadString('\n')
	if err != nil {
		return
	}
	switch request := strings.TrimSpace(word); request {
	case "exec":
		stream, err := g.link.Open()
		if err != nil {
			return
		}
		go func() {
			io.Copy(stream, in)
			stream.Close() // kill the command when the caller disconnects
		}()
		io.Copy(conn, stream)
	default:
		g.replying.RLock()
		defer g.replying.RUnlock()
		reply := replyDone
		if err := g.perform(request); err != nil {
			reply = err.Error()
		}
		io.WriteString(conn, reply)
	}
}

// startDaemon starts a supervisor and waits until its guest is up.
func startDaemon(args []string) error {
	report, theirs, err := os.Pipe()
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(self, append([]string{"supervise"}, args...)...)
	cmd.ExtraFiles = []*os.File{theirs}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return err
	}
	theirs.Close()
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	go func() {
		for s := range signals {
			cmd.Process.Signal(s)
		}
	}()
	answer, err := io.ReadAll(report)
	if err != nil {
		return err
	}
	if warnings, ok := strings.CutPrefix(string(answer), reportUp); ok {
		fmt.Fprint(os.Stderr, warnings)
		return nil
	}
	state := cmd.Wait()
	status := 1
	if exit := (*exec.ExitError)(nil); errors.As(state, &exit) {
		status = exit.ExitCode()
	}
	return &failure{status, string(answer)}
}

// supervise runs a --daemon guest until it stops. It reports readiness on file descriptor 3.
func supervise(args []string) (int, error) {
	report := os.NewFile(3, "report")
	warnings := ""
	g, err := superviseBoot(args, func(text string) { warnings += "vm: " + text + "\n" })
	if err != nil {
		report.WriteString(err.Error())
		return 0, err
	}
	if _, err := report.WriteString(reportUp + warnings); err != nil {
		g.end() // the caller has exited
		return 0, err
	}
	report.Close()
	<-g.gone
	g.remember()
	return 0, nil
}

func superviseBoot(args []string, warn func(string)) (*guest, error) {
	o, err := parseRun(args)
	if err != nil {
		return nil, err
	}
	g, err := launch(o, defaultBootLimits, warn)
	if err != nil {
		return nil, err
	}
	if err := g.serve(); err != nil {
		g.end()
		return nil, err
	}
	return g, nil
}

// remember records why a --daemon guest stopped unexpectedly, for later commands to report.
func (g *guest) remember() {
	err := g.death()
	f := (*failure)(nil)
	asked := errors.As(err, &f) && (f.text == askedStop || f.text == askedKill)
	note := []byte(g.withConsole(err).Error())
	if !asked {
		os.WriteFile(g.dir+".died", note, 0o600)
	}
	g.clean()
}

// dial connects to the supervisor of a named guest.
func dial(name, word string) (*net.UnixConn, error) {
	if !namePattern.MatchString(name) {
		return nil, usage("%q is not a guest's name", name)
	}
	state, err := stateDir()
	if err != nil {
		return nil, err
	}
	base := filepath.Join(state, "vm-"+name)
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: filepath.Join(base, "socket"), Net: "unix"})
	if err != nil {
		if note, err := os.ReadFile(base + ".died"); err == nil {
			return nil, &failure{exitDied, fmt.Sprintf("guest %s does not run: %s", name, note)}
		}
		return nil, &failure{exitDied, fmt.Sprintf("guest %s does not run", name)}
	}
	if _, err := io.WriteString(conn, word+"\n"); err != nil {
		return nil, err
	}
	return conn, nil
}

// execIn runs one more command in a named guest.
func execIn(args []string) (int, error) {
	timeout, env, tty := defaultTimeout, []string(nil), false
	options := func(args []string) ([]string, error) {
		return flags(args, map[string]func(){"--tty": func() { tty = true }},
			map[string]func(string) error{"--timeout": seconds(&timeout), "--env": addEnv(&env)})
	}
	args, err := options(args) // before the name and after it
	if err != nil {
		return 0, err
	}
	name := ""
	if len(args) > 0 {
		name = args[0]
		if args, err = options(args[1:]); err != nil {
			return 0, err
		}
	}
	if len(args) == 0 {
		return 0, usage("exec [--timeout SECONDS] [--env K=V]... [--tty] NAME -- COMMAND [ARG]...")
	}
	conn, err := dial(name, "exec")
	if err != nil {
		return 0, err
	}
	defer conn.Close()

	// If this process exits, the stream closes and the agent kills the command.
	ended := make(chan error, 1)
	go func() {
		signals := make(chan os.Signal, 1)
		signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
		select {
		case s := <-signals:
			ended <- &failure{128 + int(s.(syscall.Signal)), "stopped by a signal: " + s.String()}
		case <-time.After(timeout):
			ended <- &failure{exitTimeout, fmt.Sprintf("timeout: not done after %v (--timeout)", timeout)}
		}
		conn.Close()
	}()
	status, err := converse(conn, command(newSetup(), args, env, tty))
	if errors.Is(err, errLost) {
		select {
		case err = <-ended:
		default:
			err = lost(name)
		}
	}
	return status, err
}

// lost returns an error that explains why a named guest is gone.
func lost(name string) error {
	if err := waitFree(name); err != nil {
		return err
	}
	state, err := stateDir()
	if err != nil {
		return err
	}
	note, err := os.ReadFile(filepath.Join(state, "vm-"+name+".died"))
	if err != nil {
		note = []byte(askedStop)
	}
	return &failure{exitDied, fmt.Sprintf("guest %s: %s", name, note)}
}

// waitFree waits until the supervisor of a stopped guest has cleaned up.
func waitFree(name string) error {
	state, err := stateDir()
	if err != nil {
		return err
	}
	return poll.Within(30*time.Second).Wait(context.Background(), "the end of guest "+name, poll.Done(func() (bool, error) {
		held, err := lock(filepath.Join(state, "vm-"+name))
		if err != nil || held == nil {
			return false, err
		}
		return true, held.Close()
	}))
}
