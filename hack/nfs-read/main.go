// Command nfs-read prints the first 64 KiB of a file over NFS 4.0 (RFC 7530), without a mount. Tests run it
// in a pod to check the isolation. It needs a source port below 1024, which root in a container may bind.
//
// usage: nfs-read ADDRESS /EXPORT/FILE
//
// The exit status is 3 if the connection times out, and 1 for any other failure.
package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"time"
)

const (
	lastFragment                  = 1 << 31
	nfsProgram, compound, authSys = 100003, 1, 1
	opLookup, opPutRootFH, opRead = 15, 24, 25
	maxBytes                      = 64 << 10
)

func main() {
	if len(os.Args) != 3 {
		exit(2, "usage: nfs-read ADDRESS /EXPORT/FILE")
	}
	conn, err := connect(net.JoinHostPort(os.Args[1], "2049"))
	if os.IsTimeout(err) {
		exit(3, "cannot connect:", err)
	}
	if err == nil {
		err = read(conn, strings.Split(strings.Trim(os.Args[2], "/"), "/"))
	}
	if err != nil {
		exit(1, "cannot read:", err)
	}
}

func exit(status int, message ...any) {
	fmt.Fprintln(os.Stderr, message...)
	os.Exit(status)
}

func connect(server string) (net.Conn, error) {
	for port := 1023; ; port-- {
		conn, err := (&net.Dialer{Timeout: 10 * time.Second, LocalAddr: &net.TCPAddr{Port: port}}).Dial("tcp", server)
		if port == 600 || !errors.Is(err, syscall.EADDRINUSE) {
			return conn, err
		}
	}
}

func words(to []byte, values ...uint32) []byte {
	for _, v := range values {
		to = binary.BigEndian.AppendUint32(to, v)
	}
	return to
}

func request(path []string) []byte {
	call := words(nil, 1, 0, 2, nfsProgram, 4, compound) // call 1 of RPC version 2
	call = words(call, authSys, 20, 0, 0, 0, 0, 0, 0, 0) // as root, without a verifier
	call = words(call, 0, 0, uint32(len(path)+2), opPutRootFH)
	for _, name := range path {
		call = append(words(call, opLookup, uint32(len(name))), name+"\x00\x00\x00"[:-len(name)&3]...)
	}
	call = words(call, opRead, 0, 0, 0, 0, 0, 0, maxBytes) // the anonymous state ID needs no OPEN
	return append(words(nil, lastFragment|uint32(len(call))), call...)
}

func read(conn net.Conn, path []string) error {
	conn.SetDeadline(time.Now().Add(time.Minute))
	if _, err := conn.Write(request(path)); err != nil {
		return err
	}
	var reply struct{ _, _, _, Denied, _, _, RPCStatus, NFSStatus, _, _ uint32 }
	if err := binary.Read(conn, binary.BigEndian, &reply); err != nil {
		return err
	}
	if reply.Denied|reply.RPCStatus|reply.NFSStatus != 0 {
		return fmt.Errorf("RPC status %d, NFS status %d", reply.Denied|reply.RPCStatus, reply.NFSStatus)
	}
	// Each operation returns its number and status. READ adds a flag and the length.
	results := make([]uint32, 2*(len(path)+2)+2)
	if err := binary.Read(conn, binary.BigEndian, results); err != nil {
		return err
	}
	_, err := io.CopyN(os.Stdout, conn, int64(results[len(results)-1]))
	return err
}
