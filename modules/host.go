package modules

import (
	"context"
	"io/fs"
	"slices"
	"time"
)

// Reader observes a machine and cannot change it. Every path is absolute.
type Reader interface {
	// Lstat describes a path without following a final symbolic link. For a missing path, the error wraps fs.ErrNotExist.
	Lstat(ctx context.Context, path string) (*Stat, error)

	// ReadFile returns a file's content. A file larger than max bytes is an error; max 0 means 1 MiB.
	ReadFile(ctx context.Context, path string, max int64) ([]byte, error)

	// ReadDir returns the sorted names in a directory.
	ReadDir(ctx context.Context, path string) ([]string, error)

	// Query runs a read-only command and refuses any other; internal/host/readonly lists them. A non-zero exit code is
	// returned as an *ExitError.
	Query(ctx context.Context, c Command) (*Result, error)

	// Get sends a GET, HEAD, OPTIONS or read-only POST request and refuses any other. Every HTTP status is returned as
	// a Response, not as an error.
	Get(ctx context.Context, r Request) (*Response, error)

	// Unit describes a systemd unit. A unit that systemd does not know has
	// LoadState "not-found" and no error.
	Unit(ctx context.Context, name string) (*Unit, error)
}

// Host is a machine that can be changed. All access to the machine goes through it: roles and modules do not use os,
// os/exec or net/http.
type Host interface {
	Reader

	// WriteFile replaces a file atomically. It creates a temporary file in the same directory, sets owner and mode, writes
	// and fsyncs the content, runs Validate, renames the file and fsyncs the directory. The directory must exist.
	WriteFile(ctx context.Context, c Content) error

	// MakeDir creates a directory and its missing parents (root, 0755), or sets the owner and mode of an existing one.
	MakeDir(ctx context.Context, path string, a Attributes) error

	// Link creates or replaces a symbolic link.
	Link(ctx context.Context, path, target string) error

	// SetAttributes sets the owner, group and mode of an existing path.
	SetAttributes(ctx context.Context, path string, a Attributes) error

	// Remove removes a file, a link or an empty directory. A missing path is not an error.
	Remove(ctx context.Context, path string) error

	// Exec runs any command. Non-zero exit is an *ExitError.
	Exec(ctx context.Context, c Command) (*Result, error)

	// Send sends a request of any method.
	Send(ctx context.Context, r Request) (*Response, error)

	// Announce starts an HTTP server on addr ("10.0.0.1:2380") that runs until stop is called or ctx ends. A GET of path
	// returns the current result of body as JSON; other paths return 404. Hosts use this server to exchange their state
	// before their service has started. With TLS, clients need a certificate signed by the CA in t. The port is free when
	// stop returns.
	Announce(ctx context.Context, addr, path string, t TLS, body func() []byte) (stop func(), err error)

	// Job runs a systemd job on a unit and waits for it to finish: start, stop, restart, reload, enable, disable, mask or
	// unmask. start-no-block and restart-no-block do not wait. The unit name is ignored for daemon-reload.
	Job(ctx context.Context, unit, verb string) error
}

// Stat is the result of Lstat.
type Stat struct {
	Mode    fs.FileMode // type and permission bits
	Owner   string      // user name, or the UID if the user has no name
	Group   string
	UID     int
	GID     int
	Size    int64
	ModTime time.Time
	Changed time.Time // inode change time (ctime), which users cannot set
	Target  string    // of a symbolic link
}

// Attributes are owner, group (names or IDs) and permission bits. "" and 0 keep the current value; new files and
// directories default to root, root, and 0644 or 0755.
type Attributes struct {
	Owner, Group string
	Mode         fs.FileMode
}

// Content is a file to be written.
type Content struct {
	Path string
	Data []byte
	Attributes
	// Validate is run on the temporary file before it replaces the old one;
	// the argument "{}" stands for its path.
	Validate []string
	// ValidateUser is the user that Validate runs as; "" is root. If the command reads another user's directories, run it
	// as that user: a malicious file there could otherwise gain root through the command.
	ValidateUser string
}

// Command is a program to run. There is no shell and no quoting.
type Command struct {
	Argv     []string
	Env      []string      // added to a small fixed environment; never a secret
	Stdin    []byte        // secrets go here
	User     string        // run as this user; "" is root
	Dir      string        // "" is /
	Deadline time.Duration // 0 is 60 s
	// Fixed marks a command whose output changes only when the host is changed, such as a version query. Query may return
	// a cached result until the next Exec.
	Fixed bool
	// Recall allows Query to return a cached result of the same command, if that result is at most a second old, and the
	// host has neither changed anything nor waited since.
	Recall bool
	// Verbatim marks a command supplied by the operator. Env is then its entire environment, including the PATH used to
	// find the program. Output is not truncated, but more than 16 MiB on a stream is an error.
	Verbatim bool

	script bool // set by Script.Command; allows Query to run this command
}

// Result is the output of a command. If a stream exceeds 1 MiB, its middle is omitted, but not of a Script's rows.
type Result struct {
	Stdout, Stderr []byte
	Code           int
}

// Request is an HTTP request sent from the host. It follows no redirects and uses no proxy other than Proxy. With a URL
// such as tcp://10.0.0.1:2379, the host only opens a connection and the response is empty.
type Request struct {
	Method         string // "" is GET
	URL            string
	Header         map[string]string
	Body           []byte
	User, Password string        // basic authentication, if User is set
	Deadline       time.Duration // 0 is 10 s
	TLS            TLS           // for https; if unset, the system's CAs are used
	// CA, Cert and Key are paths on the host, used for https if the TLS field is not set. Here, unlike in that field, the
	// CA and the client certificate are each optional.
	CA, Cert, Key string
	Socket        string // path of a Unix socket to connect to, in place of the URL's host

	Proxy    string        // URL of a proxy
	Insecure bool          // accept any server certificate, if TLS is not set
	Silence  time.Duration // idle timeout of the connection; 0 means only Deadline applies
	MaxBody  int64         // a longer body is an error; 0 truncates at 1 MiB
	// Recall allows Get to return a cached response for the same URL, as Command.Recall does.
	Recall bool
}

// TLS names the files that the host uses for mutual TLS with other hosts. Each peer presents a certificate and verifies
// the other's.
type TLS struct {
	Authority   string // CA that must have signed the peer's certificate
	Certificate string // this host's certificate
	Key         string
	Name        string // name expected in the peer's certificate, if not its address
	Plain       PlainRule
}

// PlainRule says when a request is repeated without TLS if there is no handshake. That lets a running service move to
// TLS. Only files on this host decide, so that nobody on the network can turn TLS off. The zero value never allows it.
type PlainRule struct {
	While string // allowed while this file exists
	Until string // allowed until this file exists
}

// Response is an HTTP response. Its body is limited to 1 MiB or Request.MaxBody.
type Response struct {
	Status int
	Reason string // reason phrase, such as "Not Found"
	Header map[string]string
	Body   []byte
}

// Unit is the state of a systemd unit.
type Unit struct {
	Name          string
	LoadState     string // loaded, not-found, masked
	ActiveState   string // active, inactive, failed, activating, deactivating, reloading
	SubState      string
	UnitFileState string // enabled, disabled, static, masked, ""
	InvocationID  string // new at each start
	MainPID       int
	Started       time.Time // when its last start began
	NeedsReload   bool      // its files changed since systemd read them
	FragmentPath  string    // its file, "" for a unit without one
	SourcePath    string    // the source of a generated unit: /etc/fstab, or /proc/self/mountinfo
	DropIns       []string  // files that override parts of it
}

// Running reports whether any process of the unit may be alive.
func (u *Unit) Running() bool {
	return slices.Contains([]string{"active", "reloading", "activating", "deactivating"}, u.ActiveState)
}
