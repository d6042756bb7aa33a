package imds

import (
	"context"
	_ "embed"
	"errors"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

// Verb is the hidden verb of the command line that answers in place of the metadata service.
const Verb = "__imds"

const (
	proxyPort    = 169 // below 1024, so that no user can take it
	proxySocket  = "pgrun-imds-proxy.socket"
	proxyService = "pgrun-imds-proxy.service"
	// A copy: the worker's binary is removed after later uploads, and that of --local may be anywhere.
	programPath = "/usr/local/sbin/pgrun-imds-proxy"
	cacheFolder = "/run/pgrun-imds"
	cachePath   = cacheFolder + "/credentials"
	mostProgram = 256 << 20
)

var (
	//go:embed proxy.socket.tmpl
	socketTemplate string
	//go:embed proxy.service.tmpl
	serviceTemplate string
)

// proxy returns the steps that have systemd start the proxy when a user asks.
func (r *Role) proxy() []modules.Module {
	data := struct {
		Program, Verb, Role, Cache, Endpoint string
		Port                                 int
	}{programPath, Verb, r.UserRole, cachePath, r.Endpoint, proxyPort}
	return []modules.Module{
		modules.Func{Name: "program " + programPath, Find: findProgram},
		modules.Template{Path: units + proxyService, Text: serviceTemplate, Data: data, Attributes: modules.Root(0o644)},
		modules.Template{Path: units + proxySocket, Text: socketTemplate, Data: data, Attributes: modules.Root(0o644)},
		modules.Service{
			Name: proxySocket, Starts: proxyService,
			Restart: []string{units + proxySocket, units + proxyService}, RestartAtOnce: true,
		},
	}
}

func noProxy() []modules.Module {
	ended := modules.Service{Name: proxySocket, Stopped: true, Disabled: true} // the service ends with it
	return []modules.Module{
		ended,
		modules.File{Path: units + proxySocket, Absent: true},
		modules.File{Path: units + proxyService, Absent: true},
		ended, // systemd forgets it
		modules.Func{Name: "no program " + programPath, Find: findLeftovers},
	}
}

// findLeftovers is no File, whose diff would show the program and the credentials.
func findLeftovers(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	there, err := modules.Lookup(ctx, r, programPath)
	if there == nil {
		return nil, err
	}
	return &modules.Change{Summary: "present", Apply: func(ctx context.Context, h modules.Host) error {
		for _, path := range []string{cachePath, cacheFolder, programPath} {
			if err := h.Remove(ctx, path); err != nil {
				return err
			}
		}
		return nil
	}}, nil
}

// findProgram compares the copy with the program that runs this role.
func findProgram(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	self, err := r.Lstat(ctx, "/proc/self/exe")
	if err != nil {
		return nil, err
	}
	source := strings.TrimSuffix(self.Target, " (deleted)") // replaced since it was started
	same, err := isCopy(ctx, r, source)
	if err != nil {
		return nil, err
	}
	if same {
		return nil, nil
	}
	return &modules.Change{Summary: "not this pgrun", Apply: func(ctx context.Context, h modules.Host) error {
		return copyProgram(ctx, h, source)
	}}, nil
}

// copyProgram also ends the former program, which may never be idle. The next request starts the new one.
func copyProgram(ctx context.Context, h modules.Host, source string) error {
	program, err := h.ReadFile(ctx, source, mostProgram)
	if err != nil {
		return err
	}
	err = h.WriteFile(ctx, modules.Content{Path: programPath, Data: program, Attributes: modules.Root(0o755)})
	if err != nil {
		return err
	}
	unit, err := h.Unit(ctx, proxyService)
	if err != nil {
		return err
	}
	if !unit.Running() {
		return nil
	}
	return h.Job(ctx, proxyService, "stop")
}

func isCopy(ctx context.Context, r modules.Reader, source string) (bool, error) {
	there, err := modules.Lookup(ctx, r, programPath)
	if there == nil || there.UID != 0 || there.Mode != 0o755 {
		return false, err
	}
	_, err = r.Query(ctx, modules.Command{Argv: []string{"cmp", "--silent", programPath, source}})
	if _, differs := errors.AsType[*modules.ExitError](err); differs {
		return false, nil
	}
	return err == nil, err
}
