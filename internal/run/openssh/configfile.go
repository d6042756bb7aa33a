package openssh

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/wildcard"
)

// configFiles reads ssh_config files. The package kevinburke/ssh_config cannot
// be used here: it fails on a Match block that runs a program.
type configFiles struct {
	machine Machine
	cache   *Cache
	warn    func(format string, args ...any)
}

const (
	maxIncludes   = 16
	maxConfigSize = 1 << 20
)

// applyFile applies a file's settings for an alias. The file may be missing.
func (c configFiles) applyFile(s *settings, path, alias string) error {
	active := true
	return c.walkFile(s, path, alias, &active, 0)
}

func (c configFiles) walkFile(s *settings, path, alias string, active *bool, depth int) error {
	lines, err := c.cache.fileLines(path)
	if err != nil {
		return err
	}
	outer := *active // an Include in a Host block applies only to that host
	for _, line := range lines {
		err := line.err
		if err == nil {
			err = c.applyLine(s, line, alias, outer, active, depth)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", line.where, err)
		}
	}
	return nil
}

// configLine is a line of a file.
type configLine struct {
	path, where string
	key         string
	values      []string
	err         error
}

func (c configFiles) applyLine(s *settings, l configLine, alias string, outer bool, active *bool, depth int) error {
	switch {
	case strings.EqualFold(l.key, "Host"):
		*active = outer && matchHost(l.values, alias)
		return nil
	case strings.EqualFold(l.key, "Match"):
		*active = outer && c.matchCriteria(l.where, l.values, alias)
		return nil
	case strings.EqualFold(l.key, "Include"):
		return c.applyInclude(s, l.path, l.values, alias, *active, depth)
	}
	before := s.proxy
	if err := c.applyKeyword(s, l.where, l.key, l.values, *active); err != nil {
		return err
	}
	return checkSource(l.path, before, s.proxy)
}

// checkSource rejects a ProxyCommand from a file that other users could modify.
func checkSource(path string, before, after *proxy) error {
	if before == after || after.command == "" {
		return nil
	}
	if fault := config.NewTrust().Fault(path); fault != "" {
		return fmt.Errorf("refused to run ProxyCommand, since others could change this file: %s", fault)
	}
	return nil
}

// applyKeyword applies one ssh_config line if its block matches the host.
func (c configFiles) applyKeyword(s *settings, where, key string, values []string, active bool) error {
	if !active {
		return nil
	}
	err := s.set(key, values)
	switch {
	// Ignore unknown keywords. Also ignore StrictHostKeyChecking=accept-new: pgrun has its own flag for that.
	case err == nil || errors.Is(err, errOption) || errors.Is(err, errAcceptNew):
		return nil
	case strings.EqualFold(key, "StrictHostKeyChecking"), strings.EqualFold(key, "UserKnownHostsFile"),
		strings.EqualFold(key, "ForwardAgent"):
		c.warn("%s: ignored: %v", where, err)
		return nil
	}
	return err
}

func (c configFiles) applyInclude(s *settings, from string, patterns []string, alias string, active bool,
	depth int) error {
	if depth >= maxIncludes {
		return fmt.Errorf("more than %d files include each other", maxIncludes)
	}
	base := filepath.Join(c.machine.Home, ".ssh")
	if filepath.Dir(from) == filepath.Dir(c.machine.SystemConfig) {
		base = filepath.Dir(from)
	}
	for _, pattern := range patterns {
		if rest, ok := strings.CutPrefix(pattern, "~/"); ok {
			pattern = filepath.Join(c.machine.Home, rest)
		}
		if !filepath.IsAbs(pattern) {
			pattern = filepath.Join(base, pattern)
		}
		files, err := c.cache.glob(pattern)
		if err != nil {
			return fmt.Errorf("cannot include %q: %w", pattern, err)
		}
		for _, file := range files {
			inner := active
			if err := c.walkFile(s, file, alias, &inner, depth+1); err != nil {
				return err
			}
		}
	}
	return nil
}

// matchCriteria decides whether a Match block applies. It supports only "all" and host criteria. A block with other
// criteria, such as exec, is ignored with a warning.
func (c configFiles) matchCriteria(where string, criteria []string, alias string) bool {
	if len(criteria) == 1 && strings.EqualFold(criteria[0], "all") {
		return true
	}
	if len(criteria) == 2 && (strings.EqualFold(criteria[0], "host") || strings.EqualFold(criteria[0], "originalhost")) {
		return matchHost(strings.Split(criteria[1], ","), alias)
	}
	c.warn("%s: ignored: pgrun understands only \"Match all\" and \"Match host\"", where)
	return false
}

// matchHost matches a list of patterns as OpenSSH does: at least one pattern must match, and no negated pattern may
// match.
func matchHost(patterns []string, alias string) bool {
	found := false
	for _, p := range patterns {
		negated := strings.HasPrefix(p, "!")
		if wildcard.Match(strings.ToLower(strings.TrimPrefix(p, "!")), strings.ToLower(alias)) {
			if negated {
				return false
			}
			found = true
		}
	}
	return found
}
