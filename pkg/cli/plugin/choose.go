package plugin

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/answer"
)

// choose needs no pod of Tarn, because it only annotates claims.
func (c *call) choose(ctx context.Context) error {
	a := answer.Answer{Volume: c.flag("volume"), Origin: c.flag("from"), IsEmpty: c.isOn("empty"), Keeps: c.isOn("keep")}
	if err := a.Check(len(c.args)); err != nil {
		return err
	}
	claims, err := c.claimsToAnswer(ctx)
	if err != nil {
		return err
	}
	isUnconfirmed := len(c.args) == 0 && !c.isOn("yes")
	for _, claim := range claims {
		line, failure := a.Give(ctx, c.kube, claim, c.isOn("dry-run") || isUnconfirmed)
		if failure == nil {
			_, failure = fmt.Fprintln(os.Stdout, terminal.EscapeLine(line))
		}
		err = errors.Join(err, failure)
	}
	switch {
	case len(claims) == 0:
		c.note("no claim waits for a choice")
	case isUnconfirmed && !c.isOn("dry-run"):
		err = errors.Join(err, errors.New("nothing was changed: check the list, and add --yes"))
	}
	return err
}

func (c *call) claimsToAnswer(ctx context.Context) (list []answer.Claim, _ error) {
	if len(c.args) == 0 {
		return answer.Waiting(ctx, c.kube, c.flag("namespace"))
	}
	for _, r := range c.volumes {
		if r.name.Claim == "" {
			return nil, fmt.Errorf("%s is no claim: name the claim, and pass its volume with --volume", r.text)
		}
		claim, err := answer.Named(ctx, c.kube, r.name.Namespace, r.name.Claim)
		if err != nil {
			return nil, err
		}
		list = append(list, claim)
	}
	return list, nil
}
