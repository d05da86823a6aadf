package podexec

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	"pgregory.net/rapid"
)

func serve(t *testing.T, program string) net.Conn {
	client, server := net.Pipe()
	done := make(chan error, 1)
	go func() { done <- Serve(context.Background(), server, server, program) }()
	t.Cleanup(func() {
		client.Close()
		select {
		case <-done:
		case <-time.After(stopTimeout / 2):
			t.Error("the child has survived its connection")
		}
	})
	return client
}

type writerFunc func([]byte)

func (w writerFunc) Write(p []byte) (int, error) {
	w(p)
	return len(p), nil
}

func TestStreamsAndStatusArrive(t *testing.T) {
	c, input := serve(t, "cat"), bytes.Repeat([]byte("\x00\xff\r\n\x03"), window*chunkBytes)
	var out, messages bytes.Buffer
	status, err := Call(t.Context(), c, c, Request{Args: []string{"-", "missing"}}, Streams{bytes.NewReader(input), &out, &messages})
	if status != 1 || err != nil || !bytes.Equal(out.Bytes(), input) || !strings.Contains(messages.String(), "missing") {
		t.Errorf("status %d, %v, %d bytes, %q", status, err, out.Len(), &messages)
	}
}

func TestInterruptOvertakesUnreadInput(t *testing.T) {
	c := serve(t, "yes")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	status, err := Call(ctx, c, c, Request{}, Streams{In: bytes.NewReader(make([]byte, 3*window*chunkBytes)), Out: writerFunc(func([]byte) { cancel() })})
	if status != 130 || err != nil {
		t.Errorf("status %d, %v", status, err)
	}
}

func TestLostConnectionFailsAndEndsTheChild(t *testing.T) {
	c := serve(t, "yes")
	if _, err := Call(t.Context(), c, c, Request{}, Streams{Out: writerFunc(func([]byte) { c.Close() })}); !errors.Is(err, ErrLost) {
		t.Error(err)
	}
}

func TestSilenceIsALostConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent, w := io.Pipe()
		defer w.Close()
		_, clientErr := Call(t.Context(), io.MultiReader(strings.NewReader(Greeting), silent), io.Discard, Request{}, Streams{})
		if serverErr := Serve(t.Context(), silent, io.Discard, ""); !errors.Is(clientErr, ErrLost) || !errors.Is(serverErr, ErrLost) {
			t.Error(clientErr, serverErr)
		}
	})
}

func TestSlowReaderKeepsTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		defer client.Close()
		go func() {
			io.WriteString(server, Greeting)
			p := newPeer(server, server, nil)
			p.sendAll(kindStdout, bytes.NewReader(make([]byte, 2*window*chunkBytes)))
			p.send(kindExit, []byte{7})
		}()
		pager := writerFunc(func([]byte) { time.Sleep(2 * silenceTimeout) })
		if status, err := Call(t.Context(), client, client, Request{}, Streams{Out: pager}); status != 7 || err != nil {
			t.Errorf("status %d, %v", status, err)
		}
	})
}

func TestAnotherVersionGetsNoRequest(t *testing.T) {
	var sent bytes.Buffer
	if _, err := Call(t.Context(), strings.NewReader("tarn remote 2\n"), &sent, Request{}, Streams{}); err == nil || errors.Is(err, ErrLost) || sent.Len() > 0 {
		t.Errorf("%v, %q", err, &sent)
	}
}

func TestOnlyWholeFramesAreRead(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		data := frame{kind(rapid.Byte().Draw(t, "kind")), rapid.SliceOf(rapid.Byte()).Draw(t, "payload")}.encode()
		cut := rapid.IntRange(0, len(data)).Draw(t, "cut")
		if f, err := readFrame(bytes.NewReader(data[:cut])); (err == nil) != (cut == len(data)) || err == nil && !bytes.Equal(f.encode(), data) {
			t.Fatal(f, err)
		}
	})
	if _, err := readFrame(bytes.NewReader(frame{kindStdout, make([]byte, maxPayloadBytes+1)}.encode())); err == nil {
		t.Error("an oversized frame was read")
	}
}

func FuzzReadFrame(f *testing.F) {
	f.Add(frame{kindStdout, []byte("text")}.encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		if got, err := readFrame(bytes.NewReader(data)); err == nil && !bytes.HasPrefix(data, got.encode()) {
			t.Error(got)
		}
	})
}

func TestEncodedZoneKeepsItsRules(t *testing.T) {
	for _, name := range []string{"UTC", "Europe/Berlin", "America/Sao_Paulo", "Australia/Lord_Howe", "Asia/Kathmandu"} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		now := time.Date(2030, 1, 1, 0, 0, 0, 0, zone)
		decoded, err := time.LoadLocationFromTZData("Local", EncodeZone(now))
		if err != nil {
			t.Fatal(err)
		}
		for at := now.AddDate(-20, 0, 0); at.Year() < 2050; at = at.Add(23 * time.Hour) {
			if at.In(decoded).String() != at.String() {
				t.Fatalf("%s became %s", at, at.In(decoded))
			}
		}
	}
}
