package ssh

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/run/openssh"
	"github.com/pgrun/pgrun/inventory"
)

// Dialer opens connections. They share keys, the agent, known_hosts, jump hosts
// and the limits on how many are opened at once.
type Dialer struct {
	options    Options
	resolver   openssh.Resolver
	limits     limits
	roots      []string // directories on a host that may hold the binary
	log        *log
	identities *identities
	agents     *agents
	forks      *slots
	perServer  *slots
	jumpHosts  *jumpHosts
	binaries   *binaries
	rejected   sync.Map // names of the hosts whose sudo has rejected the password; it is not tried again

	mu       sync.Mutex
	hostKeys map[string]*hostKeys // by the list of files
}

// NewDialer returns a Dialer. Close it after the last connection.
func NewDialer(o Options) *Dialer { return newDialer(o, openssh.ThisMachine(), defaultLimits()) }

func newDialer(o Options, m openssh.Machine, l limits) *Dialer {
	d := &Dialer{
		options: o, limits: l, roots: installRoots(),
		log:       &log{write: o.Log},
		forks:     &slots{size: o.Forks},
		perServer: &slots{size: l.perServer},
		hostKeys:  map[string]*hostKeys{},
	}
	d.resolver = openssh.Resolver{
		Machine: m, User: o.User, PrivateKey: o.PrivateKey, KnownHosts: o.KnownHostsFiles, Cache: new(openssh.Cache),
		Warn: d.log.printOnce,
	}
	d.identities = &identities{warn: d.log.printOnce}
	d.agents = &agents{warn: d.log.printOnce}
	d.jumpHosts, d.binaries = &jumpHosts{}, &binaries{}
	return d
}

// Close ends the connections to jump hosts and agents.
func (d *Dialer) Close() error {
	d.jumpHosts.close()
	d.agents.close()
	return nil
}

// Validate checks the options, ~/.ssh/config and the private key without connecting. Its errors are input errors (exit
// code 4). An error in one variable is an [openssh.VariableError].
func (d *Dialer) Validate(c inventory.Connection, name string) error {
	if c.Local {
		return nil
	}
	t, err := d.resolver.Resolve(c, name)
	var variable *openssh.VariableError
	switch {
	case errors.As(err, &variable):
		return err
	case err != nil:
		return fmt.Errorf("connection to %s: %w", name, err)
	}
	for _, key := range t.Keys.Named {
		if id := d.identities.load(key.File); id.err != nil {
			return &openssh.VariableError{Variable: key.From, Err: id.err}
		}
	}
	return nil
}

// Open connects to a host and logs in. Its error is a [runner.FailureError],
// unless the context has ended. For a local connection, the client starts its workers on this machine.
func (d *Dialer) Open(ctx context.Context, c inventory.Connection, name string) (*Client, error) {
	client := &Client{
		dialer: d, name: name, become: true, mayStayUser: c.Become != nil && !*c.Become, password: c.BecomePassword,
	}
	if !client.password.IsSet() {
		client.password = d.options.BecomePassword
	}
	if c.Local {
		return client, nil
	}
	t, err := d.resolver.Resolve(c, name)
	if err != nil {
		return nil, advice.KindFailed.Wrap(err)
	}
	release, err := d.forks.acquire(ctx, "")
	if err != nil {
		return nil, err
	}
	defer release()
	conn, err := d.connectWithRetry(ctx, t)
	if err != nil {
		return nil, err
	}
	client.conn, client.target = conn, t
	return client, nil
}

// hostKeysFor returns the host key database for a list of known_hosts files. Hosts with the same list share one
// database.
func (d *Dialer) hostKeysFor(files []string) *hostKeys {
	d.mu.Lock()
	defer d.mu.Unlock()
	key := strings.Join(files, "\x00")
	found, ok := d.hostKeys[key]
	if !ok {
		found = &hostKeys{files: files, acceptNew: d.options.AcceptNewHostKeys, warn: d.log.printOnce,
			lockTimeout: d.limits.lock}
		d.hostKeys[key] = found
	}
	return found
}

// Options are the command-line options for connections.
type Options struct {
	User              string   // -u: for hosts without ansible_user
	PrivateKey        string   // --private-key: for hosts without ansible_ssh_private_key_file
	AcceptNewHostKeys bool     // accept and remember the key of an unknown host; a changed key is still refused
	KnownHostsFiles   []string // nil: as set in ~/.ssh/config, or ~/.ssh/known_hosts and /etc/ssh/ssh_known_hosts
	Forks             int      // how many hosts are dialled, or receive the binary, at once; 0: no limit

	// ConnectTimeout is how long a host may take to accept the TCP connection, unless it has a ConnectTimeout of its own.
	// 0 means 10 s.
	ConnectTimeout time.Duration

	// BecomePassword is the sudo password for hosts without ansible_become_password.
	BecomePassword config.Secret

	// Log reports what was ignored, such as a Match block in ~/.ssh/config or an unparsable line in known_hosts. It may be
	// nil.
	Log func(format string, args ...any)
}

// limits holds all timeouts. They are fields so that tests can shorten them.
type limits struct {
	dial         time.Duration // until TCP is connected
	handshake    time.Duration // from the TCP connection until the login completes
	keepalive    time.Duration // between two keepalive requests
	silence      time.Duration // without an answer, until the connection is closed
	start        time.Duration // from starting a command until its first line of output, including sudo
	install      time.Duration // like start, for the command that unpacks the binary
	stall        time.Duration // how long an upload may make no progress
	lock         time.Duration // for the lock of known_hosts
	retry        time.Duration // wait before the second attempt; doubles for each further attempt
	maxRetryWait time.Duration // longest wait between two tries
	retries      int           // attempts if the server closes the connection before presenting its host key
	perServer    int           // concurrent handshakes with one sshd
}

// defaultLimits returns the timeouts and connection limits used outside tests.
func defaultLimits() limits {
	return limits{
		dial: 10 * time.Second, handshake: 15 * time.Second,
		keepalive: 15 * time.Second, silence: 45 * time.Second,
		start: 30 * time.Second, install: 2 * time.Minute, stall: 30 * time.Second,
		lock: 5 * time.Second, // other runs hold this lock for only milliseconds
		// By default, sshd drops connections when more than 10 are waiting to log in (MaxStartups). perServer stays below 10,
		// because sshd also counts some closed connections.
		retry: 300 * time.Millisecond, maxRetryWait: 10 * time.Second, retries: 4, perServer: 8,
	}
}

// slots limits how many goroutines do something at once, separately for each
// name.
type slots struct {
	size int // 0: no limit
	mu   sync.Mutex
	byID map[string]chan struct{}
}

// acquire waits for a slot and returns the function that releases it.
func (s *slots) acquire(ctx context.Context, name string) (func(), error) {
	if s.size <= 0 {
		return func() {}, nil
	}
	s.mu.Lock()
	if s.byID == nil {
		s.byID = map[string]chan struct{}{}
	}
	slot, ok := s.byID[name]
	if !ok {
		slot = make(chan struct{}, s.size)
		s.byID[name] = slot
	}
	s.mu.Unlock()
	select {
	case slot <- struct{}{}:
		return func() { <-slot }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// log writes each message once per run.
type log struct {
	write func(format string, args ...any)
	mu    sync.Mutex
	seen  map[string]bool
}

func (l *log) printOnce(format string, args ...any) {
	if l.write == nil {
		return
	}
	text := toPrintable(fmt.Sprintf(format, args...))
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.seen[text] {
		return
	}
	if l.seen == nil {
		l.seen = map[string]bool{}
	}
	l.seen[text] = true
	l.write("%s", text)
}
