package plugin

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/cli/podexec"
)

const bundleEnd = "-----END AGE ENCRYPTED FILE-----"

// saveKeys keeps a complete file even after a failure, because Tarn prints the other keys if one is missing.
func (c *call) saveKeys(ctx context.Context) error {
	file := c.takeFile(standardStream)
	if err := checkNew(file); err != nil {
		return err
	}
	if err := c.connect(ctx); err != nil {
		return err
	}
	passphrase, err := c.readPassphrase(ctx, "New passphrase: ")
	if err != nil {
		return err
	}
	if install.TerminalOf(os.Stdin) != nil {
		if again, err := c.readPassphrase(ctx, "Repeat the passphrase: "); err != nil || again != passphrase {
			return cmp.Or(err, errors.New("nothing saved: the passphrases differ"))
		}
	}
	var bundle bytes.Buffer
	result := c.runTarn(ctx, podexec.Streams{In: strings.NewReader(passphrase + "\n"), Out: &bundle}, "--unconfirmed")
	if !hasFinished(result) || !strings.Contains(bundle.String(), bundleEnd) {
		return cmp.Or(result, errors.New("the saved keys are incomplete: repeat the command"))
	}
	if err := c.writeNew(file, bundle.Bytes()); err != nil {
		return err
	}
	saved := podexec.Streams{In: io.MultiReader(strings.NewReader(passphrase+"\n"), &bundle), Err: os.Stderr}
	if status, err := c.target.Run(ctx, []string{"keys", "confirm"}, saved); err != nil || status != 0 {
		c.note(fmt.Sprintf("warning: the keys are saved, but Tarn has not recorded that: %v", cmp.Or[error](err, exitStatus(status))))
	}
	return result
}

func (c *call) restoreKeys(ctx context.Context) error {
	file := c.takeFile(standardStream)
	if file == standardStream && install.TerminalOf(os.Stdin) != nil {
		return errors.New("FILE is missing: name the file of `kubectl tarn keys save`")
	}
	if err := c.connect(ctx); err != nil {
		return err
	}
	s := podexec.Streams{In: os.Stdin, Out: os.Stdout}
	if file != standardStream {
		bundle, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		passphrase, err := c.readPassphrase(ctx, fmt.Sprintf("Passphrase, to restore the keys in context %q: ", c.kube.Context))
		if err != nil {
			return err
		}
		s.In = strings.NewReader(passphrase + "\n" + string(bundle))
	}
	return c.runTarn(ctx, s)
}

// readPassphrase returns the first line of standard input. On a terminal, it prompts and turns the echo off.
func (c *call) readPassphrase(ctx context.Context, prompt string) (passphrase string, err error) {
	read := func() ([]byte, error) { return bufio.NewReader(os.Stdin).ReadSlice('\n') }
	if fd := int(os.Stdin.Fd()); term.IsTerminal(fd) {
		var state *term.State
		if state, err = term.GetState(fd); err != nil {
			return "", err
		}
		defer func() { // ReadPassword does not return after Ctrl-C
			c.cmd.PrintErrln()
			err = errors.Join(err, term.Restore(fd, state))
		}()
		c.cmd.PrintErr(prompt)
		read = func() ([]byte, error) { return term.ReadPassword(fd) }
	}
	var line []byte
	done := make(chan error, 1)
	go func() {
		var err error
		line, err = read()
		done <- err
	}()
	select {
	case err = <-done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return "", fmt.Errorf("cannot read the passphrase: %w", err)
	}
	return strings.TrimRight(string(line), "\r\n"), nil
}
