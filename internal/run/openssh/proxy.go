package openssh

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/shellwords"
)

// proxy is a chain of jump hosts, or a command. An empty one means a direct connection.
type proxy struct {
	hops    []hop
	command string // tokens not yet expanded
}

// hop is a jump host in ProxyJump or ProxyCommand.
type hop struct {
	alias string
	with  settings // its user and port, and the options of ssh -W
}

const maxHops = 8

// isSelf reports whether the jump host is the target itself. That happens because a ProxyJump under "Host *" also
// applies to the jump host.
func (p *proxy) isSelf(t *Target) bool {
	if len(p.hops) != 1 {
		return false
	}
	only := p.hops[0]
	return only.alias == t.Alias && (only.with.port == 0 || only.with.port == t.Port)
}

func (s *settings) setProxy(key, value string) error {
	if s.proxy != nil {
		return nil
	}
	p := &proxy{}
	var err error
	switch {
	case isNo(value):
	case key == "proxyjump":
		p.hops, err = parseJumps(value)
	default:
		err = p.parseProxyCommand(value)
	}
	s.proxy = p
	return err
}

// parseJumps parses ProxyJump: a comma-separated list of [user@]host[:port] entries or ssh:// URIs.
func parseJumps(value string) ([]hop, error) {
	var hops []hop
	for _, text := range strings.Split(value, ",") {
		h, err := parseHop(strings.TrimSpace(text))
		if err != nil {
			return nil, fmt.Errorf("ProxyJump: %w", err)
		}
		hops = append(hops, h)
	}
	if len(hops) > maxHops {
		return nil, fmt.Errorf("ProxyJump: more than %d jump hosts", maxHops)
	}
	return hops, nil
}

func parseHop(text string) (hop, error) {
	rest := strings.TrimSuffix(strings.TrimPrefix(text, "ssh://"), "/")
	var h hop
	if user, address, hasUser := strings.CutLast(rest, "@"); hasUser {
		h.with.user, rest = user, address
	}
	host, port := splitPort(rest)
	if host == "" || strings.ContainsAny(host, " \t/@") {
		return hop{}, fmt.Errorf("%q is not [user@]host[:port]", text)
	}
	h.alias = host
	if port != "" {
		if err := h.with.setPort(port); err != nil {
			return hop{}, err
		}
	}
	return h, nil
}

// splitPort accepts host, host:port, [v6], [v6]:port and v6.
func splitPort(text string) (host, port string) {
	if rest, ok := strings.CutPrefix(text, "["); ok {
		host, rest, _ = strings.Cut(rest, "]")
		return host, strings.TrimPrefix(rest, ":")
	}
	if strings.Count(text, ":") == 1 {
		host, port, _ = strings.Cut(text, ":")
		return host, port
	}
	return text, ""
}

// parseProxyCommand converts an ssh -W command to a jump host, so that all hosts can share one connection to it. Any
// other command is run by the shell.
func (p *proxy) parseProxyCommand(value string) error {
	command := strings.TrimPrefix(value, "exec ")
	words, err := shellwords.Split(command)
	if err != nil {
		return fmt.Errorf("ProxyCommand %q: %w", value, err)
	}
	forwards := slices.ContainsFunc(words, func(word string) bool { return strings.HasPrefix(word, "-W") })
	if !forwards || (words[0] != "ssh" && words[0] != "/usr/bin/ssh") {
		p.command = command
		return nil
	}
	parsed := arguments{forward: true}
	if err = parsed.parse(words[1:]); err == nil {
		p.hops, err = parsed.jumpChain()
	}
	if err != nil {
		return fmt.Errorf("ProxyCommand %q: pgrun implements ssh -W itself, and understands only \"ssh -W %%h:%%p "+
			"[options] [user@]host\" (%s); you can use ProxyJump instead", value, err.Error())
	}
	return nil
}

// jumpChain returns the hops of an ssh -W ProxyCommand: first any jump hosts that the command uses, then the host that
// it logs in to.
func (a *arguments) jumpChain() ([]hop, error) {
	if a.forwards != "%h:%p" && a.forwards != "[%h]:%p" {
		return nil, errors.New("the option -W %h:%p is missing")
	}
	if len(a.operands) != 1 {
		return nil, errors.New("expected exactly one host")
	}
	last, err := parseHop(a.operands[0])
	if err != nil {
		return nil, err
	}
	user, port := cmp.Or(last.with.user, a.user), cmp.Or(last.with.port, a.port)
	last.with = a.settings
	last.with.user, last.with.port = user, port
	if a.proxy == nil {
		return []hop{last}, nil
	}
	if a.proxy.command != "" {
		return nil, errors.New("move the nested ProxyCommand to ~/.ssh/config")
	}
	last.with.proxy = nil
	return append(a.proxy.hops, last), nil
}
