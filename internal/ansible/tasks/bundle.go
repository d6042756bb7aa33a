package tasks

import (
	"bytes"
	"encoding/gob"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
)

// Bundle is what a host receives to run the tasks of a play. It contains only what those tasks reference.
type Bundle struct {
	Host string
	Play Play
	// From and To delimit the steps to run; the steps before From have already run.
	From, To int
	Settings Settings
	// Batch and Hosts list the hosts that are still active: Batch in the current batch, Hosts in the whole play.
	Batch, Hosts, AllHosts []string
	Dir, Home              string // the playbook directory, and the home directory of the user who runs pgrun

	Supplies
	Local      bool   // the host is the controller, so its tasks may change the playbook's files
	UserSet    bool   // the login user was chosen with -u or remote_user
	AsksBootID bool   // the bundle has no tasks, and the reply is the boot ID
	Resume     []byte // the Rebooting.Checkpoint of the host's former worker

	Elects bool         // a task references pgrun_leader
	Meets  map[int]bool // the IDs of the tasks that need a barrier because they read other hosts' state
	Shares []string     // runtime variables that other hosts may read

	Delegated *Delegated // set instead of From and To for a delegated task
}

// ShareAll is a wildcard in Bundle.Shares that stands for all variables that the host has set.
const ShareAll = "*"

// Settings are the command-line flags that affect tasks.
type Settings struct {
	Selection
	Become     bool
	BecomeUser string
	Diff       bool
	Verbosity  int
	Managed    string     // ansible_managed, as a template
	Magic      *yaml.Node // the variables that describe the controller and its command line
}

// Supplies are the variables and files of a bundle.
type Supplies struct {
	Layers     map[Layer]*yaml.Node
	Secrets    map[string]string // keyed by the value of a node tagged variables.TagSource
	Hidden     []string          // strings to mask in all output
	Env        map[string]string
	Files      map[string]File
	Bodies     map[string]*Task    // the included tasks, by TasksKey or RoleKey
	VarFiles   map[string]Layer    // by VarsKey
	Encrypted  map[string][]byte   // by path, the vault files that are copied without decryption
	VarDirs    map[string][]string // by VarsArgs.DirKey, the files of include_vars
	Conditions map[string]bool     // see variables.Scope
	// Guessed has the tasks that compute names of files, by ID, with the files that were prepared for them. They ask for
	// any other.
	Guessed    map[int][]string
	ReadsFiles map[int]bool      // by task ID
	Broken     map[string]string // by path, the read errors of files that a computed file name may refer to
}

// Withheld marks a variable whose value was not sent to the host. The value is replaced with a secret reference whose
// key is Withheld followed by the variable's name.
const Withheld = "-"

// File is a file or directory on the controller.
type File struct {
	module.Source
	Content []byte
	Inline  bool // Content holds the whole file
	Fetch   bool // the host may request the content
	Listed  bool // a directory whose entries were sent
}

// TasksKey returns the key of a task file in Supplies.Bodies. The key includes the role, because the file's imports
// depend on the role.
func TasksKey(f Frame, path string) string { return f.Role().Path + "\x00" + path }

// RoleKey returns the key in Supplies.Bodies for the tasks of an include_role.
func RoleKey(t *Task, a *RoleArgs) string {
	return strings.Join([]string{t.At, a.Name, a.TasksFrom, a.VarsFrom, a.DefaultsFrom, a.HandlersFrom}, "\x00")
}

// VarsKey returns the key of a variable file in Supplies.VarFiles. name is the variable that receives the file's
// contents, or "".
func VarsKey(path, name string) string { return name + "\x00" + path }

// Delegated is a task that another host has delegated to this one. It carries the delegating host's variables.
type Delegated struct {
	Task     *Task
	Frame    Frame
	State    State
	HostVars *yaml.Node
}

// Meeting is the message that a host sends when it reaches a barrier.
type Meeting struct {
	// Position orders the barriers of a play, because hosts may take different paths through it.
	Position []int `json:"position"`
	Task     int   `json:"task"`
	Begins   bool  `json:"begins"` // the barrier is before the task, not after it
	State    State `json:"state"`
	Fatal    bool  `json:"fatal"`  // the task has any_errors_fatal
	Failed   bool  `json:"failed"` // the task failed, and all hosts must fail with it
	// Result is the result of a run_once task, sent by the host that ran it.
	Result value.Exact `json:"result"`
}

// Met is the controller's reply to a host at a barrier.
type Met struct {
	First        bool     // this host comes first among the hosts at the barrier, so it runs run_once tasks
	Failed       string   // a host that has failed
	Batch, Hosts []string // the hosts that are still active
	Stopped      bool
	Result       value.Exact
	HostVars     *yaml.Node
	Hidden       []string
	Supplies     *Supplies    // replacement supplies, if a task on the controller may have changed files
	Play         *Play        // with Supplies, since new files may bring variables and handlers; it has no Root
	Meets        map[int]bool // with Supplies
	Answer       string       // to a Query
}

// QueryKind is what a host asks the controller for in the middle of a task.
type QueryKind string

// The kinds of queries, and their Query.Subjects.
const (
	QueryFiles    QueryKind = "files"    // the places of a file, in search order
	QueryGlob     QueryKind = "glob"     // patterns
	QueryProbe    QueryKind = "probe"    // the arguments of variables.Store.Probe
	QueryHostVars QueryKind = "hostvars" // the names of variables
	QueryRefresh  QueryKind = "refresh"  // none: a task may have changed files of the controller
	QueryCompare  QueryKind = "compare"  // the destination of fetch, and a checksum
	QueryUpload   QueryKind = "upload"   // the destination of fetch; empty Data completes the file
	QueryPrompt   QueryKind = "prompt"   // the prompt of pause
)

// PipeFailed begins the error of a command that the controller has run, as opposed to one that it has refused.
const PipeFailed = "the lookup pipe failed: "

// Query asks for something that the controller could not know before the run. The reply is a Met.
type Query struct {
	Kind     QueryKind `json:"kind"`
	Task     int       `json:"task"`
	Subjects []string  `json:"subjects"`
	Data     []byte    `json:"data,omitempty"`
	Offset   int64     `json:"offset,omitempty"`
	NoEcho   bool      `json:"no_echo,omitempty"`
}

// Rebooting asks the controller to continue the play in a new worker, once the host is back.
type Rebooting struct {
	Task       int           `json:"task"`
	Timeout    time.Duration `json:"timeout"`
	BootID     string        `json:"boot_id"`
	Checkpoint []byte        `json:"checkpoint"`
}

// Link is a task or block that a host is currently executing, with its loop item.
type Link struct {
	Task  int         `json:"task"`
	Index int         `json:"index"`
	Item  value.Exact `json:"item"`
}

// Delegation is a request to run a task on another host. It carries no module parameters, because the controller
// already has the task.
type Delegation struct {
	To    string `json:"to"`
	Chain []Link `json:"chain"`
	State State  `json:"state"`
}

// Outcome is the result of running a module.
type Outcome struct {
	Result value.Exact `json:"result"`
	Why    string      `json:"why,omitempty"`
	Diff   string      `json:"diff,omitempty"`
	Output string      `json:"output,omitempty"`
}

// Ending is the final status of running a bundle.
type Ending struct {
	State State  `json:"state"`
	Meta  string `json:"meta,omitempty"` // MetaEndHost or MetaEndPlay
	Fatal bool   `json:"fatal,omitempty"`
	// AskedForLeader is set if a task read pgrun_leader. Led is set if its value was true.
	AskedForLeader bool       `json:"asked_for_leader,omitempty"`
	Led            bool       `json:"led,omitempty"`
	Outcome        *Outcome   `json:"outcome,omitempty"` // of a delegated task
	Rebooting      *Rebooting `json:"rebooting,omitempty"`
}

// Encode serializes a message from the controller to a host. It uses gob, which preserves the tags and positions of
// YAML nodes cheaply. Hosts reply in JSON instead, and strings in a reply are never treated as templates.
func Encode[T Bundle | Met](message *T) ([]byte, error) {
	var body bytes.Buffer
	err := gob.NewEncoder(&body).Encode(message)
	return body.Bytes(), err
}

// Read decodes a message produced by Encode.
func Read[T Bundle | Met](body []byte) (*T, error) {
	message := new(T)
	return message, gob.NewDecoder(bytes.NewReader(body)).Decode(message)
}
