package apt

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// During an installation, a policy-rc.d script keeps the packages' services from starting, because postgresql and etcd
// would each create a cluster. An administrator's own script is moved aside meanwhile. It still decides for all other
// services, so that an upgrade of sshd can restart sshd.
const (
	policyPath  = "/usr/sbin/policy-rc.d"
	policyAside = "/usr/sbin/policy-rc.d.before-pgrun"
	policyMark  = "pgrun: no service starts while packages are installed"
	policyHead  = "#!/bin/sh\n# " + policyMark + ".\n# This file is removed when the installation ends; a leftover may " +
		"be deleted.\n"
	policyDeny = "exit 101\n"
)

// policyText returns a policy-rc.d script that keeps the given services from starting; an empty list means all
// services. The script accepts a leading --quiet and systemd unit names, because package scripts may pass either.
func policyText(services []string) string {
	if len(services) == 0 {
		return policyHead + policyDeny
	}
	var patterns []string
	for _, name := range services {
		patterns = append(patterns, name, name+".service", name+"@*")
	}
	return policyHead + "service=$1\n[ \"$service\" != --quiet ] || service=$2\n" +
		"case \"$service\" in " + strings.Join(patterns, "|") + ") " + strings.TrimSuffix(policyDeny, "\n") + " ;; esac\n" +
		"[ ! -x " + policyAside + " ] || exec " + policyAside + " \"$@\"\n"
}

// withPolicy calls run with the given policy-rc.d script installed. If apt is still running after a timeout or an
// interruption, the script stays in place until the next pgrun run removes it.
func withPolicy(ctx context.Context, h modules.Host, policy string, run func() error) error {
	err := installPolicy(ctx, h, policy)
	if err == nil {
		err = run()
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	unit, unitErr := h.Unit(last, aptUnit)
	if unitErr != nil || unit.Running() {
		return errors.Join(err, unitErr)
	}
	if dropErr := dropPolicy(last, h); dropErr != nil && err == nil {
		err = fmt.Errorf("cannot remove the policy-rc.d that keeps services from starting: %w", dropErr)
	}
	return err
}

// hasLeftoverPolicy reports whether an interrupted run failed to remove pgrun's policy-rc.d or to restore the
// administrator's.
func hasLeftoverPolicy(ctx context.Context, r modules.Reader) (bool, error) {
	ours, err := isOwnPolicy(ctx, r)
	if err != nil || ours {
		return ours, err
	}
	aside, err := modules.Lookup(ctx, r, policyAside)
	return aside != nil, err
}

func isOwnPolicy(ctx context.Context, r modules.Reader) (bool, error) {
	text, err := modules.ReadOptional(ctx, r, policyPath, 0)
	return strings.Contains(string(text), policyMark), err
}

func installPolicy(ctx context.Context, h modules.Host, policy string) error {
	if err := movePolicyAside(ctx, h); err != nil {
		return err
	}
	return h.WriteFile(ctx, modules.Content{Path: policyPath, Data: []byte(policy), Attributes: modules.Root(0o755)})
}

func movePolicyAside(ctx context.Context, h modules.Host) error {
	stat, err := modules.Lookup(ctx, h, policyPath)
	if err != nil || stat == nil {
		return err
	}
	if stat.Mode&fs.ModeSymlink != 0 {
		if err := h.Link(ctx, policyAside, stat.Target); err != nil {
			return err
		}
		return h.Remove(ctx, policyPath)
	}
	theirs, err := h.ReadFile(ctx, policyPath, 0)
	if err != nil || strings.Contains(string(theirs), policyMark) {
		return err
	}
	attributes := modules.Attributes{Owner: stat.Owner, Group: stat.Group, Mode: stat.Mode}
	return h.WriteFile(ctx, modules.Content{Path: policyAside, Data: theirs, Attributes: attributes})
}

// dropPolicy removes pgrun's policy-rc.d and restores the administrator's original, if one was saved. It also works
// after an interrupted run.
func dropPolicy(ctx context.Context, h modules.Host) error {
	ours, err := isOwnPolicy(ctx, h)
	if err != nil {
		return err
	}
	there, err := modules.Lookup(ctx, h, policyPath)
	if err != nil {
		return err
	}
	aside, err := modules.Lookup(ctx, h, policyAside)
	switch {
	case err != nil:
		return err
	case aside == nil && ours:
		return h.Remove(ctx, policyPath)
	case aside == nil:
		return nil
	case ours || there == nil:
		// The replacement is atomic, so a policy is always in place.
		if err := restorePolicy(ctx, h, aside); err != nil {
			return err
		}
	}
	// The saved copy is obsolete: either it was restored, or the administrator has installed a newer policy.
	return h.Remove(ctx, policyAside)
}

func restorePolicy(ctx context.Context, h modules.Host, aside *modules.Stat) error {
	if aside.Mode&fs.ModeSymlink != 0 {
		return h.Link(ctx, policyPath, aside.Target)
	}
	theirs, err := h.ReadFile(ctx, policyAside, 0)
	if err != nil {
		return err
	}
	attributes := modules.Attributes{Owner: aside.Owner, Group: aside.Group, Mode: aside.Mode}
	return h.WriteFile(ctx, modules.Content{Path: policyPath, Data: theirs, Attributes: attributes})
}
