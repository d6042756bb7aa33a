package ssh

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
)

// sudoOptions returns the command-line options for sudo.
func (c *Client) sudoOptions(token string) []string {
	if !c.password.IsSet() {
		return []string{"-n"}
	}
	// sudo prints %% as a single %, so an echo of the command line cannot be mistaken for the prompt.
	return []string{"-S", "-p", token + "%%:"}
}

// prompter receives the stderr of a command that may run sudo. It sends the password only after it sees sudo's prompt:
// with NOPASSWD there is no prompt, and the worker would read the password as input.
type prompter struct {
	prompt   string
	password config.Secret

	mu      sync.Mutex
	stream  *Stream
	prompts int
	over    bool
}

func (p *prompter) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, _ = p.stream.errors.Write(b) // never fails
	for !p.over && p.stream.errors.dropThrough(p.prompt) {
		p.prompts++
		// Errors are ignored: these writes fail only if the command has exited, and the code that reads its output reports
		// that.
		if p.prompts == 1 {
			_, _ = io.WriteString(p.stream, p.password.Reveal()+"\n")
			continue
		}
		p.over = true // more tries could lock the account
		_ = p.stream.CloseWrite()
	}
	return len(b), nil
}

// finish stops answering prompts, and reports whether sudo rejected the password.
func (p *prompter) finish() (rejected bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.over = true
	// With passwd_tries=1 in sudoers, sudo does not prompt again after a wrong password, so check stderr too.
	return p.prompts > 1 || p.prompts == 1 && strings.Contains(p.stream.Stderr(), "incorrect password")
}

// checkPassword returns an error if the sudo password must not be sent, for example because it has several lines.
func (c *Client) checkPassword() error {
	if _, rejected := c.dialer.rejected.Load(c.name); rejected {
		return wrongPassword()
	}
	if strings.ContainsAny(c.password.Reveal(), "\r\n") {
		return failedError("correct ansible_become_password or the file given with --become-password-file",
			"the password for sudo has several lines, but sudo reads only one")
	}
	return nil
}

// wrongPassword returns the error for a rejected sudo password. It omits the host name, so that the report can merge
// the errors of all hosts.
func wrongPassword() *advice.Problem {
	return failedError("give the login user's password with -K or --become-password-file; "+
		"ansible_become_password overrides both", "sudo: incorrect password; it was tried once")
}

// sudoError marks that sudo does not let the login user become root.
type sudoError struct{ error }

func isSudoError(err error) bool {
	var refusal sudoError
	return errors.As(err, &refusal)
}

// isSudoMessage reports whether stderr contains a refusal from sudo. In any locale most of its messages start with
// "sudo"; the rest are matched by keyword.
func isSudoMessage(stderr string) bool {
	for _, line := range strings.Split(stderr, "\n") {
		if strings.HasPrefix(line, "sudo") || strings.Contains(line, "sudo: not found") ||
			strings.Contains(line, "sudoers") || strings.Contains(line, "is not allowed to execute") {
			return true
		}
	}
	return false
}

func (c *Client) explainSudoError(stderr string) *advice.Problem {
	const ask = "add -K (--ask-become-pass) or --become-password-file, or set ansible_become_password"
	user := c.target.User
	hint := fmt.Sprintf("pgrun needs root there; log in as root, or give %s a rule such as "+
		"\"%s ALL=(ALL) NOPASSWD: ALL\" in /etc/sudoers.d", user, user)
	what := fmt.Errorf("%s: sudo does not work: %s", c.target, stderr)
	switch {
	case strings.Contains(stderr, "not found"):
		what = fmt.Errorf("%s: sudo is not installed: %s", c.target, stderr)
		hint = fmt.Sprintf("log in as root, or install sudo and give %s a sudoers rule", user)
	case strings.Contains(stderr, "password is required"), strings.Contains(stderr, "authentication is required"):
		what = errors.New("sudo requires a password, but none was given") // the same for all hosts
		hint = ask + "; or give the login user a rule with NOPASSWD in /etc/sudoers.d"
	case strings.Contains(stderr, "must have a tty"):
		what = fmt.Errorf("%s: sudo requires a terminal (requiretty), but pgrun does not allocate one: %s", c.target, stderr)
		hint = fmt.Sprintf("add the line \"Defaults:%s !requiretty\" at the end of /etc/sudoers, with visudo", user)
	case strings.Contains(stderr, "sudoers"), strings.Contains(stderr, "not allowed"):
		what = fmt.Errorf("%s: sudo refused: %s", c.target, stderr)
	case !c.password.IsSet(): // sudo's messages may be in another language
		hint += "; if sudo requires a password, " + ask
	}
	return advice.KindFailed.Wrap(sudoError{what}).Hint(advice.Say(hint))
}
