package main

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// netIDs lists the IDs of the guests on a private network. The ID is also the last digit of a
// guest's IP and MAC addresses.
const netIDs = "123"

// queuedFrames exceeds the windows of several TCP connections, so a running guest loses no frame.
const queuedFrames = 1 << 14

// netSockets returns the socket at which a guest receives frames, and the socket to which the
// guest sends them.
func netSockets(dir, id string) (in, out string) {
	return filepath.Join(dir, id+".sock"), filepath.Join(dir, id+".out")
}

// joinNetwork relays a guest's frames to the other guests until leave is called. qemu can send
// to only one socket. Each guest has its own relay, so any guest can lose power.
func joinNetwork(dir, id string) (leave func(), err error) {
	in, out := netSockets(dir, id)
	remove := func() {
		os.Remove(in)
		os.Remove(out)
	}
	remove() // left by a guest that was killed
	frames, err := net.ListenPacket("unixgram", out)
	if err != nil {
		return nil, err
	}
	go relay(frames, dir, id)
	return func() {
		frames.Close()
		remove()
	}, nil
}

// relay distributes frames by their destination until the socket is closed. Each guest has its
// own queue, so that a slow or booting guest does not delay the frames of another.
func relay(frames net.PacketConn, dir, id string) {
	queues := map[byte]chan []byte{}
	for _, other := range strings.ReplaceAll(netIDs, id, "") {
		queue := make(chan []byte, queuedFrames)
		defer close(queue)
		queues[byte(other-'0')] = queue
		to, _ := netSockets(dir, string(other))
		go deliver(queue, to)
	}
	frame := make([]byte, 1<<17)
	for {
		n, _, err := frames.ReadFrom(frame)
		if err != nil {
			return
		}
		for other, queue := range queues {
			if multicast := frame[0]&1 == 1; (multicast || frame[5] == other) && len(queue) < cap(queue) {
				queue <- slices.Clone(frame[:n])
			}
		}
	}
}

// deliver sends frames to a guest, and drops them while the guest is off.
func deliver(queue <-chan []byte, to string) {
	for frame := range queue {
		conn, err := net.Dial("unixgram", to)
		if err != nil {
			continue
		}
		for open := true; open; frame, open = <-queue {
			if _, err := conn.Write(frame); err != nil {
				break
			}
		}
		conn.Close()
	}
}
