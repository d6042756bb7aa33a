package modules

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"
)

// While packages are installed, a policy-rc.d keeps their services from starting:
// postgresql and etcd would each create a cluster. An administrator's policy is
// moved aside meanwhile and still decides about other services, so that an upgrade
// of sshd can restart it.
const (
	policyPath  = "/usr/sbin/policy-rc.d"
	policyAside = "/usr/sbin/policy-rc.d.before-pgrun"
	policyMark  = "pgrun: no service starts while packages are installed"
	policyHead  = "#!/bin/sh\n# " + policyMark + ".\n# This file is removed when the installation ends; a leftover may be deleted.\n"
	policyDeny  = "exit 101\n"
)

// policyText returns the program that dpkg's helpers ask. They may put --quiet
// before the service, and may name its unit. Without services it denies all.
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

// withPolicy runs apt or dpkg under a policy. Where apt still runs at the end (after a deadline or an
// interruption), it still needs the policy, and the next run removes it.
func withPolicy(ctx context.Context, h Host, policy string, run func() error) error {
	err := putPolicy(ctx, h, policy)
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
		err = fmt.Errorf("letting services start again: %w", dropErr)
	}
	return err
}

// policyLeftover reports whether an interrupted run has left pgrun's policy, or the
// administrator's moved aside.
func policyLeftover(ctx context.Context, r Reader) (bool, error) {
	ours, err := policyIsOurs(ctx, r)
	if err != nil || ours {
		return ours, err
	}
	aside, err := Lookup(ctx, r, policyAside)
	return aside != nil, err
}

func policyIsOurs(ctx context.Context, r Reader) (bool, error) {
	text, err := readOptional(ctx, r, policyPath, 0)
	return strings.Contains(string(text), policyMark), err
}

func putPolicy(ctx context.Context, h Host, policy string) error {
	if err := putAside(ctx, h); err != nil {
		return err
	}
	return h.WriteFile(ctx, Content{Path: policyPath, Data: []byte(policy), Attributes: Root(0o755)})
}

func putAside(ctx context.Context, h Host) error {
	stat, err := Lookup(ctx, h, policyPath)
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
	attributes := Attributes{Owner: stat.Owner, Group: stat.Group, Mode: stat.Mode}
	return h.WriteFile(ctx, Content{Path: policyAside, Data: theirs, Attributes: attributes})
}

// dropPolicy removes pgrun's policy and restores the administrator's, wherever a run
// was interrupted. One replaces the other in one step, so that there is always a
// policy. A policy in its place that is not pgrun's is newer than the one that was
// moved aside, and stays.
func dropPolicy(ctx context.Context, h Host) error {
	ours, err := policyIsOurs(ctx, h)
	if err != nil {
		return err
	}
	there, err := Lookup(ctx, h, policyPath)
	if err != nil {
		return err
	}
	aside, err := Lookup(ctx, h, policyAside)
	switch {
	case err != nil:
		return err
	case aside == nil && ours:
		return h.Remove(ctx, policyPath)
	case aside == nil:
		return nil
	case ours || there == nil:
		if err := putBack(ctx, h, aside); err != nil {
			return err
		}
	}
	return h.Remove(ctx, policyAside)
}

func putBack(ctx context.Context, h Host, aside *Stat) error {
	if aside.Mode&fs.ModeSymlink != 0 {
		return h.Link(ctx, policyPath, aside.Target)
	}
	theirs, err := h.ReadFile(ctx, policyAside, 0)
	if err != nil {
		return err
	}
	attributes := Attributes{Owner: aside.Owner, Group: aside.Group, Mode: aside.Mode}
	return h.WriteFile(ctx, Content{Path: policyPath, Data: theirs, Attributes: attributes})
}
