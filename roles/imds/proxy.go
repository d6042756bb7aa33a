package imds

import (
	"context"
	_ "embed"

	"github.com/pgrun/pgrun/internal/hostcmd/imdsproxy"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
)

const (
	proxyPort    = 169 // below 1024, so that no unprivileged user can bind it
	proxySocket  = "pgrun-imds-proxy.socket"
	proxyService = "pgrun-imds-proxy.service"
	// A script that runs pgrun. Changing the path would change the unit, and briefly close its socket.
	programPath = "/usr/local/sbin/pgrun-imds-proxy"
	cacheDir    = "/run/pgrun-imds"
	cachePath   = cacheDir + "/credentials"
)

var (
	//go:embed proxy.socket.tmpl
	socketTemplate string
	//go:embed proxy.service.tmpl
	serviceTemplate string
)

// proxySteps returns the steps that install the proxy as a socket-activated service.
func (r *Role) proxySteps() []modules.Module {
	data := struct {
		Program, Verb, Role, Cache, Endpoint string
		Port                                 int
	}{programPath, imdsproxy.Verb, r.UserRole, cachePath, r.Endpoint, proxyPort}
	return []modules.Module{
		program.Install(),
		modules.Func{Name: "program " + programPath, Find: findProgram},
		modules.Template{Path: unitDir + proxyService, Text: serviceTemplate, Data: data, Attributes: modules.Root(0o644)},
		modules.Template{Path: unitDir + proxySocket, Text: socketTemplate, Data: data, Attributes: modules.Root(0o644)},
		modules.Service{
			Name: proxySocket, Starts: proxyService,
			Restart: []string{unitDir + proxySocket, unitDir + proxyService}, RestartAtOnce: true,
		},
	}
}

func removeProxySteps() []modules.Module {
	stopped := modules.Service{Name: proxySocket, Stopped: true, Disabled: true} // the service stops with the socket
	return []modules.Module{
		stopped,
		modules.File{Path: unitDir + proxySocket, Absent: true},
		modules.File{Path: unitDir + proxyService, Absent: true},
		stopped, // again, so that systemd forgets the unit
		modules.Func{Name: "no program " + programPath, Find: findLeftovers},
	}
}

// findLeftovers returns the change that removes the proxy's program and cached credentials. A File step is not used,
// because its diff would show their contents.
func findLeftovers(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	there, err := modules.Lookup(ctx, r, programPath)
	if there == nil {
		return nil, err
	}
	return &modules.Change{
		Label:   modules.VerbRemove.Of("program " + programPath),
		Summary: "present",
		Apply: func(ctx context.Context, h modules.Host) error {
			for _, path := range []string{cachePath, cacheDir, programPath} {
				if err := h.Remove(ctx, path); err != nil {
					return err
				}
			}
			return nil
		},
	}, nil
}

// findProgram returns the change that installs the proxy's start script and stops an outdated proxy.
func findProgram(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	const script = "#!/bin/sh\nexec " + program.Path + ` "$@"` + "\n"
	unit, err := r.Unit(ctx, proxyService)
	if err != nil {
		return nil, err
	}
	// Read errors are ignored: the script is then rewritten.
	binary, _ := modules.Lookup(ctx, r, program.Path)
	there, _ := modules.Lookup(ctx, r, programPath)
	text, _ := r.ReadFile(ctx, programPath, int64(len(script)))
	former := binary == nil || unit.Running() && unit.Started.Before(binary.Changed)
	if !former && there != nil && there.UID == 0 && there.Mode == 0o755 && string(text) == script {
		return nil, nil
	}
	return &modules.Change{
		Label:   modules.VerbInstall.Of("program " + programPath),
		Summary: "differs from the running pgrun",
		Apply: func(ctx context.Context, h modules.Host) error {
			// This is not a File step, because earlier releases put a binary at this path.
			content := modules.Content{Path: programPath, Data: []byte(script), Attributes: modules.Root(0o755)}
			if err := h.WriteFile(ctx, content); err != nil {
				return err
			}
			if !unit.Running() {
				return nil
			}
			// A busy proxy never exits by itself. The next request starts the new proxy.
			return h.Job(ctx, proxyService, "stop")
		},
	}, nil
}
