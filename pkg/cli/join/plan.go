package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/member"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/token"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// plan is a join that this machine has checked.
type plan struct {
	name string
	// before is the present configuration. It is nil on a new machine.
	before *config.Config
	after  config.Config
	// own and shared are the new texts of the configuration and of its shared settings, and pair that of ha.File.
	own, shared, pair string
	identity          *member.Identity
	key               certs.Key
}

var modes = map[string]string{certs.Host: config.Controller, certs.Node: config.Node, certs.Router: config.Router}

// readOwn returns a plan that has only the present configuration.
func (h Host) readOwn() (p plan, err error) {
	if p.own, err = input.ReadText(h.ConfigFile, config.MaxFileBytes); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return p, fmt.Errorf("cannot read configuration: %w", err)
	}
	c := config.Default()
	switch err := cmp.Or(c.Parse(h.ConfigFile, p.own), checkNoCluster(&c, h.ConfigFile)); {
	case err != nil:
		return p, err
	case c.Origin.ListsHosts:
		return p, fmt.Errorf("a machine that joins gets the list of hosts from the CA's holder: remove hosts from %s", h.ConfigFile)
	case len(c.Pools)+len(c.Hosts)+len(c.PortalHints)+len(c.NodeAddresses) == 0:
		return p, nil
	}
	// A renamed host can have its new name already, which its stored list lacks.
	if _, isListed := c.Hosts.Find(c.HostName); !isListed && c.SharedSettings != "" && c.Mode != config.Node && c.Mode != config.Router {
		text, err := input.ReadText(c.SharedSettings, config.MaxFileBytes)
		stored, parseErr := config.ParseShared(text)
		if err := cmp.Or(err, parseErr); err != nil {
			return p, err
		}
		c.HostName = stored.HostName
	}
	p.before = &c
	return p, c.CompleteOnHost()
}

func checkNoCluster(c *config.Config, path string) error {
	if c.Kubeconfig != "" || c.MasterKeySecret != "" || c.KeyService.Port != 0 {
		return fmt.Errorf("a host behind a router does not use the API server: remove kubeconfig, masterKeySecret and keyService from %s", path)
	}
	return nil
}

// configure adds the settings that a proposal leads to. Existing lines never change.
func (p *plan) configure(path string, proposal machines.Proposal) error {
	written := config.Config{StateDir: config.Default().StateDir}
	shared, err := config.ParseShared(proposal.Settings)
	if err := cmp.Or(err, config.Decode(p.own, &written)); err != nil {
		return err
	}
	if written.Mode == "" && p.before == nil {
		p.own += "\nmode: " + modes[proposal.Role]
	}
	if written.SharedSettings == "" {
		p.own += fmt.Sprintf("\nsharedSettings: %q\n", filepath.Join(written.StateDir, "shared.yaml"))
	}
	if id, _ := volume.NodeName(written.HostName); proposal.Role == certs.Host && written.HostName != "" && id != proposal.Name {
		return fmt.Errorf("the token is for the host %s, but %s has hostName: %s: invite it as that, or to rename it, delete that line and repeat the command", proposal.Name, path, written.HostName)
	}
	if p.shared, err = member.SettingsFile(shared, modes[proposal.Role], proposal.Name); err != nil {
		return err
	}
	if p.after, err = config.TryShared(path, p.own, p.shared); err != nil {
		return err
	}
	p.name = proposal.Name
	if err := p.checkSameMachine(proposal.Role, shared); err != nil {
		return err
	}
	p.pair, err = ha.Listed(p.after)
	return err
}

// checkSameMachine refuses a join that would change a name under the machine's volumes.
func (p *plan) checkSameMachine(role string, shared config.Config) error {
	present := cmp.Or(p.before, &p.after)
	name := cmp.Or(present.HostName, p.name)
	if role == certs.Node {
		name = present.NodeName
	}
	id, _ := volume.NodeName(name)
	_, isStillListed := shared.Hosts.Find(name)
	old, _ := present.Hosts.Find(name)
	advice := ""
	switch {
	case present.Role() != role:
		advice = "invite it as that, or correct its configuration"
	case id == p.name:
	case role == certs.Node:
		advice = "invite it as that, or to rename it, stop its workloads, set nodeName: " + p.name + " and repeat the command"
	case role == certs.Router:
		advice = "invite it as that, or to rename it, set hostName: " + p.name + " and repeat the command"
	case isStillListed:
		advice = "invite it as that, or to rename it, delete the old name from hosts"
	case old.Failover.IsSet():
		advice = "keep that name in hosts, because Pacemaker and DRBD know the hosts of a pair by it"
	default: // no volume has the name of its host
		if member.CheckPools(*present, p.after) != nil {
			advice = "to rename it, keep its pools as they are"
		}
	}
	if advice != "" {
		return fmt.Errorf("the token is for the %s %s, but this machine is set up as the %s %s: %s", role, p.name, present.Role(), name, advice)
	}
	return present.CheckNames(shared)
}

// keyFile returns the path of the machine's CHAP key.
func (p *plan) keyFile() string {
	if p.after.Mode == config.Node {
		return p.after.NodeKeyFile
	}
	return p.after.MasterKeyFile
}

// review completes a plan. It changes nothing but the stored key for the token.
func (h Host) review(ctx context.Context, p *plan, r Request, proposal machines.Proposal) (a machines.Application, err error) {
	if err := p.configure(h.ConfigFile, proposal); err != nil {
		return a, err
	}
	if p.identity, err = member.Open(p.after, &certs.Source{}); err != nil {
		return a, err
	}
	if err := p.identity.CheckNotReplaced(proposal.CA, proposal.Overruled); err != nil {
		return a, err
	}
	if p.leaves(r.Token) && !r.ReplaceCA {
		return a, errors.New("this machine has joined another CA: restore that CA with `tarn keys restore`, or pass --replace-ca")
	}
	if a.MasterKey, err = h.reviewKey(ctx, p, proposal.KeyFingerprint); err != nil {
		return a, err
	}
	if p.key, err = p.identity.KeyFor(r.Token.ID()); err != nil {
		return a, err
	}
	a.Proof, err = p.key.Prove(proposal.Challenge)
	a.PublicKey, a.HasPairKey = p.key.Public, p.pair != "" && exists(filepath.Join(h.Root, ha.KeyFile))
	return a, err
}

// leaves reports whether the machine has a certificate from another CA than the token's.
func (p *plan) leaves(t token.Token) bool { return p.identity.CA() != nil && !t.Pins(p.identity.CA()) }

// reviewKey refuses to replace a CHAP key that is in use. It returns the host's key if the others have none.
func (h Host) reviewKey(ctx context.Context, p *plan, fingerprint string) (chap.Key, error) {
	switch old, err := chap.ReadKey(p.keyFile()); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil || old.Fingerprint() == fingerprint:
		return nil, err
	case !p.after.HasPools():
		return nil, fmt.Errorf("%s is from another master key: stop the workloads with iSCSI or NVMe volumes, and delete that file", p.keyFile())
	case fingerprint == "":
		return old, nil
	}
	if err := h.checkKeyUnused(ctx, *cmp.Or(p.before, &p.after)); err != nil {
		return nil, fmt.Errorf("cannot replace the master key: %w", err)
	}
	return nil, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
