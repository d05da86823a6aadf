package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"
)

// replyDone is a supervisor's reply to a request that succeeded. Any other reply is an error message.
const replyDone = "done"

// control sends the request stop, pause or resume, with or without its option, to the named guests. It sends all requests
// before it waits for a reply, so that the guests act at the same moment.
func control(verb, option string, args []string) error {
	request := verb
	var names []string
	for _, arg := range args {
		switch {
		case arg == option:
			request = verb + " " + option
		case strings.HasPrefix(arg, "-"):
			return usage("unknown option %s", arg)
		default:
			names = append(names, arg)
		}
	}
	if len(names) == 0 {
		return usage("%s [%s] NAME...", verb, option)
	}
	conns, errs := make([]*net.UnixConn, len(names)), make([]error, len(names))
	for i, name := range names {
		conns[i], errs[i] = dial(name, request)
	}
	for i, name := range names {
		if errs[i] != nil {
			continue
		}
		err := readReply(conns[i])
		if verb == "stop" {
			err = errors.Join(err, waitFree(name))
		}
		if err != nil {
			errs[i] = fmt.Errorf("cannot %s guest %s: %w", verb, name, err)
		}
	}
	return errors.Join(errs...)
}

func readReply(conn *net.UnixConn) error {
	defer conn.Close()
	conn.SetReadDeadline(time.Now().Add(2 * offTime))
	reply, err := io.ReadAll(conn)
	switch {
	case err != nil:
		return err
	case len(reply) == 0:
		return errLost
	case string(reply) != replyDone:
		return errors.New(string(reply))
	}
	return nil
}

// perform runs a request from control.
func (g *guest) perform(request string) error {
	if request == "stop --kill" { // must not wait for another request
		g.kill(&failure{exitDied, askedKill})
		return nil
	}
	g.controlling.Lock()
	defer g.controlling.Unlock()
	switch request {
	case "stop":
		if err := errors.Join(g.releaseDisks(), g.monitor.execute("cont")); err != nil {
			return err
		}
		return g.powerOff("poweroff")
	case "pause":
		if g.disksHang {
			return errors.New("the disks hang, and qemu flushes them before a pause: resume the disks first")
		}
		return g.monitor.execute("stop")
	case "resume":
		return g.monitor.execute("cont")
	case "pause --disks":
		err := g.signalDataDisks(syscall.SIGSTOP)
		g.disksHang = err == nil
		return err
	case "resume --disks":
		return g.releaseDisks()
	}
	return fmt.Errorf("unknown request %q", request)
}

func (g *guest) releaseDisks() error {
	if !g.disksHang {
		return nil
	}
	g.disksHang = false
	return g.signalDataDisks(syscall.SIGCONT)
}
