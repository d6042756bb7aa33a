package imds

import (
	"context"
	_ "embed"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
)

// Verb is the hidden verb of the command line that answers in place of the metadata service.
const Verb = "__imds"

const (
	proxyPort    = 169 // below 1024, so that no user can take it
	proxySocket  = "pgrun-imds-proxy.socket"
	proxyService = "pgrun-imds-proxy.service"
	// A script that runs pgrun. Another path would change the unit, and its socket would be closed for a moment.
	programPath = "/usr/local/sbin/pgrun-imds-proxy"
	cacheFolder = "/run/pgrun-imds"
	cachePath   = cacheFolder + "/credentials"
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
		program.Install(),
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

// findProgram is no File either: earlier releases have put their binary there. It also ends
// a proxy of a former pgrun, which may never be idle. The next request starts the new one.
func findProgram(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	const script = "#!/bin/sh\nexec " + program.Path + ` "$@"` + "\n"
	unit, err := r.Unit(ctx, proxyService)
	if err != nil {
		return nil, err
	}
	// What cannot be read is written.
	binary, _ := modules.Lookup(ctx, r, program.Path)
	there, _ := modules.Lookup(ctx, r, programPath)
	text, _ := r.ReadFile(ctx, programPath, int64(len(script)))
	former := binary == nil || unit.Running() && unit.Started.Before(binary.Changed)
	if !former && there != nil && there.UID == 0 && there.Mode == 0o755 && string(text) == script {
		return nil, nil
	}
	return &modules.Change{Summary: "not this pgrun", Apply: func(ctx context.Context, h modules.Host) error {
		content := modules.Content{Path: programPath, Data: []byte(script), Attributes: modules.Root(0o755)}
		if err := h.WriteFile(ctx, content); err != nil {
			return err
		}
		if !unit.Running() {
			return nil
		}
		return h.Job(ctx, proxyService, "stop")
	}}, nil
}
