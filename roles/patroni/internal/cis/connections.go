package cis

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/status/audit"
)

func (s server) auditRules() []audit.Result {
	return []audit.Result{
		s.judgeRules("5.3", "with a weak method", func(r rule) bool { return r.Type == "local" && r.isWeak() }),
		s.judgeRules("5.4", "with a weak method", func(r rule) bool { return r.Type != "local" && r.isWeak() }),
		s.judgeRules("5.8", "that need no TLS", func(r rule) bool {
			return !slices.Contains([]string{"local", "hostssl", "hostgssenc"}, r.Type)
		}),
		s.judgeRules("5.9", "with such a network", rule.isWide),
		s.judgeRules("5.11", "that do", func(r rule) bool {
			isSuperuser := func(name string) bool { return name == "postgres" || slices.Contains(s.Superusers, name) }
			return r.Type != "local" && slices.ContainsFunc(r.Users, isSuperuser)
		}),
	}
}

func (s server) judgeRules(id, what string, offends func(rule) bool) audit.Result {
	var lines []string
	for _, r := range s.Rules {
		if r.Method == "" {
			return audit.Failed(id, errors.New("pg_hba.conf has an invalid line, so the server uses other rules"))
		}
		if r.Method != "reject" && offends(r) {
			lines = append(lines, strconv.Itoa(r.Line))
		}
	}
	return audit.JudgeList(id, "lines of pg_hba.conf "+what, lines)
}

func (r rule) isWeak() bool {
	return slices.Contains([]string{"trust", "password", "md5", "ident"}, r.Method)
}

func (r rule) isWide() bool {
	mask, err := netip.ParseAddr(r.Netmask)
	if err != nil {
		return r.Address == "all"
	}
	ones, _ := net.IPMask(mask.AsSlice()).Size()
	return ones < 16 || mask.Is6() && ones < 48
}

var (
	strongCipher = regexp.MustCompile(`^(TLS_\w+|(EC)?DHE-\w+-(AES\d+-(GCM-SHA\d+|CCM)|CHACHA20-POLY1305)|!.*)$`)
	sslMode      = regexp.MustCompile(`(?:^| )sslmode='?(disable|allow|prefer|require|verify-ca|verify-full)\b`)
)

func (s server) auditTLS() []audit.Result {
	if s.Settings["ssl"] != "on" {
		off := func(id string) audit.Result {
			return audit.Result{ID: id, Seen: "ssl = off", Fix: audit.Fix{Advice: "mend 6.8 first"}}
		}
		return []audit.Result{s.judge("6.8", false, "ssl"), off("6.9"), off("6.10"), s.auditUpstream()}
	}
	ciphers := strings.FieldsFunc(s.Settings["ssl_ciphers"], func(c rune) bool { return strings.ContainsRune(":, ", c) })
	version := s.judge("6.9", s.Settings["ssl_min_protocol_version"] == "TLSv1.3", "ssl_min_protocol_version")
	version.Fix.Inventory = "postgres: {parameters: {ssl_min_protocol_version: TLSv1.3}}"
	return []audit.Result{
		s.judge("6.8", true, "ssl"), version, s.auditUpstream(),
		s.judge("6.10", len(slices.DeleteFunc(ciphers, strongCipher.MatchString)) == 0, "ssl_ciphers"),
	}
}

func (s server) auditUpstream() audit.Result {
	if !s.IsReplica || s.Settings["primary_conninfo"] == "" {
		return audit.Result{ID: "7.5", State: audit.NotApplicable, Seen: "it streams from no server"}
	}
	mode := "prefer"
	if found := sslMode.FindStringSubmatch(s.Settings["primary_conninfo"]); found != nil {
		mode = found[1]
	}
	return audit.Judge("7.5", mode == "require" || strings.HasPrefix(mode, "verify-"), "sslmode=%s", mode)
}
