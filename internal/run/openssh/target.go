package openssh

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/config"
)

// Target describes a host and how to connect to it.
type Target struct {
	Alias          string // as the inventory or a ProxyJump names it
	Host           string
	Port           int
	User           string
	Password       config.Secret
	Keys           Keys
	KnownHosts     []string      // files; new keys are written to the first
	KeyName        string        // host:port under which known_hosts lists the host
	ConnectTimeout time.Duration // 0: the default
	Retries        int           // when the host cannot be reached
	Via            []*Target     // jump hosts, in the order in which they are dialled
	Command        string        // a ProxyCommand for the shell, whose input and output are the connection
}

// Keys are the private keys to offer at a login.
type Keys struct {
	Named      []Key    // offered first; they must be readable
	Configured []string // files that ~/.ssh/config names, or OpenSSH's defaults; they may be missing
	Only       bool     // do not offer the agent's other keys
	Agent      string   // the agent's socket; "" for no agent
}

// Key is a file that the inventory or the command line names.
type Key struct {
	File string
	From string // the variable or flag; "" for the key of a jump host
}

// Address returns host:port.
func (t *Target) Address() string { return net.JoinHostPort(t.Host, strconv.Itoa(t.Port)) }

// String returns user@host:port.
func (t *Target) String() string { return t.User + "@" + t.Host + ":" + strconv.Itoa(t.Port) }

// validate rejects an address or user name that is empty, starts with a dash, or contains spaces or control characters.
func (t *Target) validate() error {
	for _, field := range [][2]string{{"address", t.Host}, {"user", t.User}} {
		what, value := field[0], field[1]
		if value == "" {
			return fmt.Errorf("%s: the %s is missing", t.Alias, what)
		}
		if strings.HasPrefix(value, "-") || strings.ContainsFunc(value, func(r rune) bool { return r <= ' ' || r == 0x7f }) {
			return fmt.Errorf("%s %q contains a space, a control character or a leading dash", what, value)
		}
	}
	return nil
}

// VariableError is an error in one variable of the inventory, or in
// --private-key.
type VariableError struct {
	Variable string
	Err      error
}

func (e *VariableError) Error() string { return e.Variable + ": " + e.Err.Error() }

func (e *VariableError) Unwrap() error { return e.Err }
