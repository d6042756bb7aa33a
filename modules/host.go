package modules

import (
	"context"
	"io/fs"
	"slices"
	"time"
)

// Reader observes a machine and cannot change it. Every path is absolute.
type Reader interface {
	// Lstat describes a path without following a link at its end.
	// A missing path is an error that wraps fs.ErrNotExist.
	Lstat(ctx context.Context, path string) (*Stat, error)

	// ReadFile returns a file's content. A file above max bytes is an error;
	// max 0 means 1 MiB.
	ReadFile(ctx context.Context, path string, max int64) ([]byte, error)

	// ReadDir returns the sorted names below a folder.
	ReadDir(ctx context.Context, path string) ([]string, error)

	// Query runs a command of the read-only table (see ReadOnly); any other
	// is refused. A command that exits non-zero is an *ExitError.
	Query(ctx context.Context, c Command) (*Result, error)

	// Get sends GET, HEAD or OPTIONS, or a POST that only reads (see
	// ReadOnlyRequest); anything else is refused. Every status that the server
	// answers is a Response, not an error.
	Get(ctx context.Context, r Request) (*Response, error)

	// Unit describes a systemd unit. A unit that systemd does not know has
	// LoadState "not-found" and no error.
	Unit(ctx context.Context, name string) (*Unit, error)
}

// Host is a machine that can be changed. It is the only way to the machine:
// roles and modules use neither os, nor os/exec, nor net/http.
type Host interface {
	Reader

	// WriteFile replaces a file atomically: a temporary file in the same
	// folder, owner and mode before content, Validate on it, fsync, rename,
	// fsync of the folder. The folder must exist.
	WriteFile(ctx context.Context, c Content) error

	// MakeDir creates a folder and its missing parents (root, 0755), or sets
	// owner and mode of an existing one.
	MakeDir(ctx context.Context, path string, a Attributes) error

	// Link makes or replaces a symbolic link.
	Link(ctx context.Context, path, target string) error

	// SetAttributes sets owner, group and mode of what is there.
	SetAttributes(ctx context.Context, path string, a Attributes) error

	// Remove removes a file, a link or an empty folder; a missing one is not an error.
	Remove(ctx context.Context, path string) error

	// Exec runs any command. Non-zero exit is an *ExitError.
	Exec(ctx context.Context, c Command) (*Result, error)

	// Send sends a request of any method.
	Send(ctx context.Context, r Request) (*Response, error)

	// Announce answers GET of a path on addr ("10.0.0.1:2380") with what body
	// returns at that moment, as JSON, and with 404 elsewhere, until stop is called
	// or ctx ends. Hosts that do not run a service yet tell each other so this way.
	// With TLS, only those can ask who have a client's certificate of its authority.
	// The port is free when stop returns.
	Announce(ctx context.Context, addr, path string, t TLS, body func() []byte) (stop func(), err error)

	// Job asks systemd for a job on a unit and waits for its end: start, stop,
	// restart, reload, enable, disable, mask, unmask. start-no-block and
	// restart-no-block do not wait. The unit name is ignored for daemon-reload.
	Job(ctx context.Context, unit, verb string) error
}

// Stat is the result of Lstat.
type Stat struct {
	Mode    fs.FileMode // type and permission bits
	Owner   string      // user name, or the number of a user without one
	Group   string
	UID     int
	GID     int
	Size    int64
	ModTime time.Time
	Changed time.Time // when the inode last changed: nobody can set this time
	Target  string    // of a symbolic link
}

// Attributes are owner, group (names or numbers) and permission bits; "" and 0 leave as is
// (for something new: root, root, 0644 or 0755).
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
	// ValidateUser is the user that Validate runs as; "" is root. A program that
	// reads another user's folders must run as that user: files in them could make
	// it do anything that it is allowed to.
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
	// Fixed is for questions whose answer only a change of the host can change, such as that of a
	// program about itself. Query may answer them from memory until the next Exec.
	Fixed bool
	// Recall lets Query give the answer that the same command got within the last second of the round.
	Recall bool
	// Verbatim is for a command of the operator's: Env is its whole environment, the PATH there finds the
	// program, and output is not shortened. More than 16 MiB on a stream is an error.
	Verbatim bool

	script bool // made by Script.Command, so that Query may run it
}

// Result is the output of a command. Of a stream above 1 MiB the middle is left out.
type Result struct {
	Stdout, Stderr []byte
	Code           int
}

// Request is an HTTP request that the host itself sends. It follows no redirect
// and uses no proxy but Proxy. With a URL such as tcp://10.0.0.1:2379 the host only connects, and the
// response is empty.
type Request struct {
	Method         string // "" is GET
	URL            string
	Header         map[string]string
	Body           []byte
	User, Password string        // basic authentication where User is set
	Deadline       time.Duration // 0 is 10 s
	TLS            TLS           // for https; without it, the system's authorities count
	// CA, Cert and Key are paths on the host, for https where TLS is not set. Unlike there, the
	// authority and the client's certificate are each optional.
	CA, Cert, Key string
	Socket        string // path of a Unix socket to connect to, in place of the URL's host

	Proxy    string        // URL of a proxy
	Insecure bool          // accept any certificate of the server, where TLS is not set
	Silence  time.Duration // how long the server may send nothing; 0 is until Deadline
	MaxBody  int64         // a longer body is an error; 0 cuts it at 1 MiB
	// Recall lets Get answer with what the same URL has just answered in this round (see the function Recall).
	Recall bool
}

// TLS names the files on the host with which it speaks TLS to other hosts. Both sides
// show a certificate, and each verifies that of the other.
type TLS struct {
	Authority   string // who must have signed the other side's certificate
	Certificate string // what this side shows
	Key         string
	Name        string // for whom the other side's is, where that is not its address
}

// Response is an HTTP answer, its body capped at 1 MiB or Request.MaxBody.
type Response struct {
	Status int
	Reason string // the words after the status: "Not Found"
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
