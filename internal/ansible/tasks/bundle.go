package tasks

import (
	"bytes"
	"encoding/gob"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// Bundle is what a host gets for the tasks of a play: no more than they name.
type Bundle struct {
	Host string
	Play Play
	// From and To are the steps to run; those before From have been run.
	From, To int
	Settings Settings
	// Batch and Hosts are those that are left of this batch of the play, and of all its hosts.
	Batch, Hosts, AllHosts []string
	Dir, Home              string // of the playbook, and of who runs pgrun

	Supplies
	Elects bool         // a task names pgrun_leader
	Meets  map[int]bool // tasks that read of other hosts, by ID
	Shares []string     // variables of the run that other hosts may read

	Delegated *Delegated // set in place of steps
}

// ShareAll stands in Shares for all variables that the host has set.
const ShareAll = "*"

// Settings are the flags that tasks follow.
type Settings struct {
	Selection
	Become     bool
	BecomeUser string
	Diff       bool
	Verbosity  int
}

// Supplies are the variables and files of a bundle.
type Supplies struct {
	Layers   map[Layer]*yaml.Node
	Secrets  map[string]string // by the value of a node with variables.TagSource
	Hidden   []string          // what no output may show
	Env      map[string]string
	Files    map[string]File
	Bodies   map[string]*Task  // what includes stand for, by key
	VarFiles map[string]Layer  // by key
	Broken   map[string]string // why a file that a computed name may mean cannot be read
}

// Withheld begins the key of a variable that the host has not got; its name follows.
const Withheld = "-"

// File is a file or folder of the controller.
type File struct {
	module.Source
	Content []byte
	Inline  bool // Content is all of it
	Fetch   bool // the host may ask for the content
}

// TasksKey names a file of tasks. Its imports depend on the role.
func TasksKey(f Frame, path string) string { return f.Role().Path + "\x00" + path }

// RoleKey names what an include_role stands for.
func RoleKey(t *Task, a *RoleArgs) string {
	return strings.Join([]string{t.At, a.Name, a.TasksFrom, a.VarsFrom, a.DefaultsFrom, a.HandlersFrom}, "\x00")
}

// VarsKey names a file of variables, below a name or not.
func VarsKey(path, name string) string { return name + "\x00" + path }

// Delegated is a task of another host, with that host's variables.
type Delegated struct {
	Task     *Task
	Frame    Frame
	State    State
	HostVars *yaml.Node
}

// Meeting is a host at a barrier.
type Meeting struct {
	// Position orders the barriers of a play. Hosts may take different ways through it.
	Position []int `json:"position"`
	Task     int   `json:"task"`
	Begins   bool  `json:"begins"` // it is before the task, not after it
	State    State `json:"state"`
	Fatal    bool  `json:"fatal"`  // the task has any_errors_fatal
	Failed   bool  `json:"failed"` // the task has, and all hosts fail with it
	// Result is that of a task with run_once, from the host that has run it.
	Result value.Data `json:"result"`
}

// Met is what a host learns at a barrier.
type Met struct {
	First        bool     // it is the first of the hosts there
	Failed       string   // a host that has failed
	Batch, Hosts []string // that are left
	Stopped      bool
	Result       value.Data
	HostVars     *yaml.Node
	Hidden       []string
	Supplies     *Supplies // new ones, since a task on the controller may have changed its files
}

// Link is a task or block that a host is in, and the item of its loop.
type Link struct {
	Task  int        `json:"task"`
	Index int        `json:"index"`
	Item  value.Data `json:"item"`
}

// Delegation asks for a task to be run on another host. It has no parameters: the controller knows the task.
type Delegation struct {
	To    string `json:"to"`
	Chain []Link `json:"chain"`
	State State  `json:"state"`
}

// Outcome is what a module has done.
type Outcome struct {
	Result value.Data `json:"result"`
	Why    string     `json:"why,omitempty"`
	Diff   string     `json:"diff,omitempty"`
	Output string     `json:"output,omitempty"`
}

// Ending is how the steps of a bundle have ended.
type Ending struct {
	State State  `json:"state"`
	Meta  string `json:"meta,omitempty"` // MetaEndHost or MetaEndPlay
	Fatal bool   `json:"fatal,omitempty"`
	// AskedForLeader says that a task has read pgrun_leader, and Led that it was true.
	AskedForLeader bool     `json:"asked_for_leader,omitempty"`
	Led            bool     `json:"led,omitempty"`
	Outcome        *Outcome `json:"outcome,omitempty"` // of a delegated task
}

// Encode writes what the controller sends. Unlike JSON, gob keeps tags and places of nodes at little cost. What a
// host sends is JSON, in which nothing is a template.
func Encode[T Bundle | Met](message *T) ([]byte, error) {
	var body bytes.Buffer
	err := gob.NewEncoder(&body).Encode(message)
	return body.Bytes(), err
}

// Read is the reverse of Encode.
func Read[T Bundle | Met](body []byte) (*T, error) {
	message := new(T)
	return message, gob.NewDecoder(bytes.NewReader(body)).Decode(message)
}
