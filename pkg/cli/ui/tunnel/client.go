package tunnel

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
)

// Client is the laptop's end. It is safe for concurrent use.
type Client struct {
	open   context.Context
	out    outbox
	lastID atomic.Uint64
	// waiting maps the ID of each running request to a chan Page.
	waiting sync.Map
}

// Open returns a client, and a context that ends with ctx or with the stream's error as its cause. The caller must
// close the stream afterwards.
func Open(ctx context.Context, stream io.ReadWriter) (*Client, context.Context) {
	open, end := context.WithCancelCause(ctx)
	c := &Client{open: open, out: make(outbox)}
	go func() { end(c.out.writeAll(open, stream)) }()
	go func() { end(readMessages(stream, c.deliver)) }()
	return c, open
}

func (c *Client) deliver(m message) {
	if answer, found := c.waiting.LoadAndDelete(m.ID); found {
		answer.(chan Page) <- m.Page
	}
}

// Ping waits until the other end answers.
func (c *Client) Ping(ctx context.Context) error {
	_, err := c.Get(ctx, "")
	return err
}

// Get returns the page for a path and query, such as "/volumes?q=shop". If ctx ends, the other end stops its work.
func (c *Client) Get(ctx context.Context, target string) (Page, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(c.open, func() { cancel(context.Cause(c.open)) })()
	id, answer := c.lastID.Add(1), make(chan Page, 1)
	c.waiting.Store(id, answer)
	defer c.waiting.Delete(id)
	if c.out.send(ctx, message{ID: id, Target: target}) {
		select {
		case page := <-answer:
			return page, nil
		case <-ctx.Done():
			go c.out.send(c.open, message{ID: id, Cancel: true})
		}
	}
	return Page{}, context.Cause(ctx)
}
