package restic

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"
)

// This file has the only way to get a backup's content or a listing out of restic. Exit status 0 does not prove that
// the output is whole: `restic dump` omits all files after a lost directory (sendTrees in internal/dump/common.go), and
// `diff` and `snapshots` skip what they cannot load. Each reader must therefore bring a comparison.

// readingVerbs are the commands that attempt refuses unless they come from read.
var readingVerbs = []string{"dump", "restore", "ls", "diff", "snapshots"}

// checkCompared exempts a dry run, because it returns no data.
func (c command) checkCompared() error {
	if c.isCompared || !slices.Contains(readingVerbs, c.args[0]) || slices.Contains(c.args, "--dry-run") {
		return nil
	}
	return fmt.Errorf("cannot run restic %s: nothing compares its result with the backup", c.args[0])
}

// source is one process of a read.
type source struct {
	command
	// consume receives stdout, and need not reach its end. It is nil for a restore, which writes the files itself.
	consume func(stdout io.Reader) error
}

// comparison returns an error unless all has arrived that the backup lists. It gets the output of the first source.
type comparison func(*output) error

// read runs the sources at the same time, and then the comparison. It returns the output of the first source, and a
// consumer's error unchanged.
func (r *Repository) read(ctx context.Context, compare comparison, sources ...source) (*output, error) {
	group, running := errgroup.WithContext(ctx)
	outputs := make([]*output, len(sources))
	for i, s := range sources {
		s.isCompared = true
		group.Go(func() (err error) {
			outputs[i], err = r.stream(running, s)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return outputs[0], err
	}
	return outputs[0], compare(outputs[0])
}

// stream fails if restic does, even if the consumer has succeeded, because restic also ends a failed archive properly.
func (r *Repository) stream(ctx context.Context, s source) (out *output, err error) {
	if s.consume == nil {
		return r.attempt(ctx, s.command)
	}
	ctx, cancel := context.WithCancel(ctx)
	from, to := io.Pipe()
	s.data = to
	var failure error
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		out, failure = r.attempt(ctx, s.command)
		to.CloseWithError(failure)
	}()
	if err = s.consume(from); err == nil {
		_, err = io.Copy(io.Discard, from)
	}
	cancel()
	from.CloseWithError(err)
	<-ended
	return out, err
}

// dumpOf returns the source of a file, or of a directory as a tar stream of its entries.
func dumpOf(id, name string, consume func(io.Reader) error) source {
	return source{command{args: []string{"dump", id, name}, isRead: true}, consume}
}

// eachLine returns a consumer that passes on the first maxLineBytes of each line, and fails if the last one is cut.
func eachLine(visit func(line string) error) func(io.Reader) error {
	return func(stdout io.Reader) error {
		for text := bufio.NewReaderSize(stdout, maxLineBytes); ; {
			start, err := text.ReadSlice('\n')
			line := string(start)
			for errors.Is(err, bufio.ErrBufferFull) {
				_, err = text.ReadSlice('\n')
			}
			switch {
			case err == io.EOF && line == "":
				return nil
			case err == io.EOF:
				return errors.New("the output of restic ends within a line: repeat the command")
			case err == nil:
				err = visit(line)
			}
			if err != nil {
				return err
			}
		}
	}
}

// tally sums up a tree, or a single file.
type tally struct{ entries, bytes int64 }

// covers returns an error if t has less than the backup lists.
func (t tally) covers(listed tally) error {
	switch {
	case t.entries < listed.entries:
		return fmt.Errorf("restic has returned only %d of %d files and directories: %w", t.entries, listed.entries, ErrDamaged)
	case t.bytes < listed.bytes:
		return fmt.Errorf("restic has returned only %d of %d bytes: %w", t.bytes, listed.bytes, ErrDamaged)
	}
	return nil
}

// readFile passes the content of a file to consume, and fails unless it has the listed length.
func (r *Repository) readFile(ctx context.Context, id, name string, listedBytes int64, consume func(io.Reader) error) error {
	if err := checkIDs(id); err != nil {
		return err
	}
	var got int64
	counter := writerFunc(func(p []byte) (int, error) {
		got += int64(len(p))
		if got > listedBytes {
			return 0, fmt.Errorf("the file has more than the %d bytes of the backup: choose another backup", listedBytes)
		}
		return len(p), nil
	})
	_, err := r.read(ctx, func(*output) error { return tally{bytes: got}.covers(tally{bytes: listedBytes}) }, dumpOf(id, name, func(stdout io.Reader) error {
		content := io.TeeReader(stdout, counter)
		if err := consume(content); err != nil {
			return err
		}
		_, err := io.Copy(io.Discard, content)
		return err
	}))
	return err
}

// restore runs `restic restore`, which lists the files in a first pass, and counts them again as it writes them.
func (r *Repository) restore(ctx context.Context, c command) (*output, error) {
	c.isRead = true
	return r.read(ctx, func(out *output) error {
		s := out.summary
		if !out.hasSummary {
			return errors.New("restic has not reported the end of the restore: repeat the command")
		}
		return tally{s.FilesRestored + s.FilesSkipped, s.BytesRestored}.covers(tally{s.TotalFiles, s.TotalBytes})
	}, source{command: c})
}
