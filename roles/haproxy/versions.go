package haproxy

import (
	"context"
	"fmt"
	"regexp"

	"github.com/pgrun/pgrun/modules"
)

func (r *Role) versions(ctx context.Context, o modules.Reader) (running, installed string, err error) {
	text, err := r.ask(ctx, o, "/metrics?scope=global")
	if err != nil {
		return "", "", err
	}
	if running, err = runningVersion(text); err != nil {
		return "", "", err
	}
	result, err := o.Query(ctx, modules.Command{Argv: []string{binary, "-v"}})
	if err != nil {
		return "", "", err
	}
	installed, err = installedVersion(result.Stdout)
	return running, installed, err
}

var buildInfo = regexp.MustCompile(`(?m)^haproxy_process_build_info\{version="([^"]+)"\}`)

func runningVersion(metrics []byte) (string, error) {
	found := buildInfo.FindSubmatch(metrics)
	if found == nil {
		return "", fmt.Errorf("the metrics of HAProxy do not tell its version")
	}
	return string(found[1]), nil
}

var versionLine = regexp.MustCompile(`(?i)^HA-?Proxy version (\S+)`)

func installedVersion(output []byte) (string, error) {
	found := versionLine.FindSubmatch(output)
	if found == nil {
		return "", fmt.Errorf("%s -v does not tell its version", binary)
	}
	return string(found[1]), nil
}
