package openssh

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// settings holds the ssh_config keywords that pgrun supports. As in OpenSSH, the first value wins.
type settings struct {
	hostName       string
	port           int
	user           string
	identityFiles  []string
	identitiesOnly *bool
	identityAgent  string
	knownHosts     []string
	globalKnown    []string
	hostKeyAlias   string
	connectTimeout time.Duration
	proxy          *proxy
	configFile     string // of -F
}

// errOption is the error for an option that pgrun does not know.
var errOption = errors.New("not supported by pgrun")

// set applies a keyword.
func (s *settings) set(key string, values []string) error {
	if len(values) == 0 || values[0] == "" {
		return fmt.Errorf("%s: the value is missing", key)
	}
	value := values[0]
	if text := s.stringField(key); text != nil {
		setOnce(text, value)
		return nil
	}
	switch strings.ToLower(key) {
	case "identityfile":
		s.identityFiles = append(s.identityFiles, value)
		return nil
	case "identitiesonly":
		return s.setIdentitiesOnly(value)
	case "port":
		return s.setPort(value)
	case "connecttimeout":
		return s.setConnectTimeout(value)
	case "userknownhostsfile", "globalknownhostsfile":
		return s.setKnownHosts(key, values)
	case "stricthostkeychecking":
		return checkStrict(value)
	case "hostkeyalias":
		return s.setHostKeyAlias(value)
	case "proxyjump", "proxycommand":
		return s.setProxy(strings.ToLower(key), strings.Join(values, " "))
	}
	return checkIgnorable(key, value)
}

// stringField returns the field that stores a keyword's value, if that value is a plain string that needs no
// validation. For other keywords it returns nil.
func (s *settings) stringField(key string) *string {
	switch strings.ToLower(key) {
	case "hostname":
		return &s.hostName
	case "user":
		return &s.user
	case "identityagent":
		return &s.identityAgent
	}
	return nil
}

// checkIgnorable returns nil for ssh options that pgrun can safely ignore, such as those for multiplexing, prompts and
// keepalives.
func checkIgnorable(key, value string) error {
	switch strings.ToLower(key) {
	case "forwardagent":
		if !isNo(value) {
			return errors.New("ForwardAgent: pgrun never forwards the agent; remove the option")
		}
		return nil
	case "controlmaster", "controlpersist", "controlpath", "serveraliveinterval", "serveralivecountmax",
		"tcpkeepalive", "compression", "loglevel", "batchmode", "requesttty", "addkeystoagent",
		"forwardx11", "passwordauthentication", "kbdinteractiveauthentication", "pubkeyauthentication",
		"gssapiauthentication", "preferredauthentications", "numberofpasswordprompts",
		"connectionattempts", "checkhostip", "updatehostkeys", "hashknownhosts":
		return nil
	}
	return fmt.Errorf("%s: %w", key, errOption)
}

func (s *settings) setPort(value string) error {
	port, err := strconv.Atoi(value)
	if err != nil || port < 1 || port > 65535 {
		return fmt.Errorf("port: %q is not a port (1 to 65535)", value)
	}
	s.port = cmp.Or(s.port, port)
	return nil
}

func (s *settings) setConnectTimeout(value string) error {
	seconds, err := strconv.Atoi(value)
	if err != nil || seconds < 1 || seconds > 3600 {
		return fmt.Errorf("ConnectTimeout: %q is not a number of seconds (1 to 3600)", value)
	}
	s.connectTimeout = cmp.Or(s.connectTimeout, time.Duration(seconds)*time.Second)
	return nil
}

func (s *settings) setIdentitiesOnly(value string) error {
	if s.identitiesOnly == nil {
		only := !isNo(value)
		s.identitiesOnly = &only
	}
	return nil
}

func (s *settings) setKnownHosts(key string, values []string) error {
	if strings.EqualFold(key, "GlobalKnownHostsFile") {
		if s.globalKnown == nil {
			s.globalKnown = values
		}
		return nil
	}
	if slices.Contains(values, "/dev/null") {
		return errors.New("UserKnownHostsFile=/dev/null: pgrun always checks host keys; name a file, and use " +
			"--accept-new-host-keys for new hosts")
	}
	if s.knownHosts == nil {
		s.knownHosts = values
	}
	return nil
}

// errAcceptNew is the error for StrictHostKeyChecking=accept-new. Accepting new keys is the operator's decision in each
// run, not a setting in a file.
var errAcceptNew = errors.New("StrictHostKeyChecking=accept-new: remove the option, and use --accept-new-host-keys " +
	"for new hosts")

// checkStrict rejects values of StrictHostKeyChecking that would weaken host key checking.
func checkStrict(value string) error {
	switch strings.ToLower(value) {
	case "yes", "true", "ask":
		return nil
	case "accept-new":
		return errAcceptNew
	case "no", "false", "off":
		return fmt.Errorf("StrictHostKeyChecking=%s: pgrun always checks host keys; remove the option, and use "+
			"--accept-new-host-keys for new hosts", value)
	}
	return fmt.Errorf("StrictHostKeyChecking: %q is not valid: use \"yes\" or \"ask\"", value)
}

var hostName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9._-]{0,251}[A-Za-z0-9])?$`)

// setHostKeyAlias accepts only a host name or address, because the alias is written to known_hosts.
func (s *settings) setHostKeyAlias(value string) error {
	if _, err := netip.ParseAddr(value); err != nil && !hostName.MatchString(value) {
		return fmt.Errorf("HostKeyAlias: %q is not the name or address of a host", value)
	}
	setOnce(&s.hostKeyAlias, value)
	return nil
}

func setOnce(into *string, value string) {
	*into = cmp.Or(*into, value)
}

func isNo(value string) bool {
	switch strings.ToLower(value) {
	case "no", "false", "off", "none":
		return true
	}
	return false
}
