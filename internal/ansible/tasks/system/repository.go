package system

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

const keyrings = "/etc/apt/keyrings"

type repository struct {
	Name            string      `param:"name,required"`
	State           string      `param:"state" choices:"present,absent"`
	Mode            module.Mode `param:"mode"`
	AllowDowngrade  *bool       `param:"allow_downgrade_to_insecure"`
	AllowInsecure   *bool       `param:"allow_insecure"`
	AllowWeak       *bool       `param:"allow_weak"`
	Architectures   []string    `param:"architectures"`
	ByHash          *bool       `param:"by_hash"`
	CheckDate       *bool       `param:"check_date"`
	CheckValidUntil *bool       `param:"check_valid_until"`
	Components      []string    `param:"components"`
	DateMaxFuture   *int        `param:"date_max_future"`
	Enabled         *bool       `param:"enabled"`
	InReleasePath   string      `param:"inrelease_path"`
	Languages       []string    `param:"languages"`
	Pdiffs          *bool       `param:"pdiffs"`
	SignedBy        string      `param:"signed_by"`
	Suites          []string    `param:"suites"`
	Targets         []string    `param:"targets"`
	Trusted         *bool       `param:"trusted"`
	Types           []string    `param:"types"`
	URIs            []string    `param:"uris"`
}

type repositoryResult struct {
	module.Result
	Repo        *string `json:"repo"`
	Dest        string  `json:"dest"`
	KeyFilename *string `json:"key_filename"`
}

var (
	slugSpaces = regexp.MustCompile(`[_\s]+`)
	slugOthers = regexp.MustCompile(`[^a-z0-9-]+`)
)

func newRepository() module.Module {
	return &repository{State: present, Mode: "0644", Types: []string{"deb"}}
}

// fileStem returns the base name of the repository's files.
func (m *repository) fileStem() string {
	return slugOthers.ReplaceAllString(slugSpaces.ReplaceAllString(strings.ToLower(m.Name), "-"), "")
}

func (m *repository) Validate() error {
	for _, kind := range m.Types {
		if kind != "deb" && kind != "deb-src" {
			return fmt.Errorf("types: must be deb or deb-src, not %q", kind)
		}
	}
	if _, err := strconv.ParseUint(string(m.Mode), 8, 12); err != nil {
		return fmt.Errorf("mode: must be octal digits such as 0644, not %q", m.Mode)
	}
	if m.fileStem() == "" {
		return fmt.Errorf("name: %q must contain a letter or digit, because the file name is derived from it", m.Name)
	}
	return nil
}

func (m *repository) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	r := &repositoryResult{Dest: "/etc/apt/sources.list.d/" + m.fileStem() + ".sources"}
	key := keyrings + "/" + m.fileStem()
	if m.State == absent {
		r.KeyFilename = new(key + ".gpg")
		return r, c.Ensure(ctx, &r.Result, modules.File{Path: r.Dest, Absent: true},
			modules.File{Path: key + ".asc", Absent: true}, modules.File{Path: key + ".gpg", Absent: true})
	}
	signedBy := m.SignedBy
	if isURL(signedBy) {
		var err error
		if signedBy, err = m.installKey(ctx, c, r, key); err != nil {
			return nil, err
		}
	}
	if strings.HasPrefix(signedBy, "/") {
		r.KeyFilename = &signedBy
	}
	r.Repo = new(m.renderSources(signedBy))
	mode, _ := strconv.ParseUint(string(m.Mode), 8, 12) // already validated
	file := modules.File{Path: r.Dest, Content: *r.Repo, Attributes: modules.Attributes{Mode: fs.FileMode(mode)}}
	return r, c.Ensure(ctx, &r.Result, file)
}

// installKey fetches the signing key and returns the path of its file. apt detects the format from the extension.
func (m *repository) installKey(ctx context.Context, c *module.Call, r *repositoryResult, stem string) (string, error) {
	key, err := fetchKey(ctx, c.Host, m.SignedBy)
	if err != nil {
		return "", err
	}
	file := modules.File{Path: stem + ".gpg", Content: key, Attributes: modules.Attributes{Mode: 0o644}}
	if strings.Contains(key, "-----BEGIN PGP PUBLIC KEY BLOCK-----") {
		file.Path = stem + ".asc"
	}
	return file.Path, c.Ensure(ctx, &r.Result, modules.Directory{Path: keyrings, Attributes: modules.Root(0o755)}, file)
}

// renderSources returns the .sources file. As in Ansible, the fields are sorted by parameter name.
func (m *repository) renderSources(signedBy string) string {
	words := func(list []string) string { return strings.Join(list, " ") }
	var text strings.Builder
	for _, field := range [][2]string{
		{"Allow-Downgrade-To-Insecure", formatOptional(m.AllowDowngrade, yesNo)},
		{"Allow-Insecure", formatOptional(m.AllowInsecure, yesNo)}, {"Allow-Weak", formatOptional(m.AllowWeak, yesNo)},
		{"Architectures", words(m.Architectures)}, {"By-Hash", formatOptional(m.ByHash, yesNo)},
		{"Check-Date", formatOptional(m.CheckDate, yesNo)}, {"Check-Valid-Until", formatOptional(m.CheckValidUntil, yesNo)},
		{"Components", words(m.Components)}, {"Date-Max-Future", formatOptional(m.DateMaxFuture, strconv.Itoa)},
		{"Enabled", formatOptional(m.Enabled, yesNo)}, {"Inrelease-Path", m.InReleasePath},
		{"Languages", words(m.Languages)}, {"X-Repolib-Name", m.Name}, {"Pdiffs", formatOptional(m.Pdiffs, yesNo)},
		{"Signed-By", signedBy}, {"Suites", words(m.Suites)}, {"Targets", words(m.Targets)},
		{"Trusted", formatOptional(m.Trusted, yesNo)}, {"Types", words(m.Types)}, {"URIs", words(m.URIs)},
	} {
		switch name, value := field[0], field[1]; {
		case strings.Contains(value, "\n"):
			text.WriteString(name + ":\n")
			for line := range strings.Lines(strings.TrimSpace(value)) {
				text.WriteString("    " + cmp.Or(strings.TrimSpace(line), ".") + "\n")
			}
		case value != "":
			text.WriteString(name + ": " + value + "\n")
		}
	}
	return text.String()
}

// formatOptional formats an optional parameter, and returns "" if it is not set.
func formatOptional[T bool | int](parameter *T, format func(T) string) string {
	if parameter == nil {
		return ""
	}
	return format(*parameter)
}
