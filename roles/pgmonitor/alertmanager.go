package pgmonitor

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/pgrun/pgrun/internal/base/escape"
	"github.com/pgrun/pgrun/internal/service/alerts"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/service"
)

// alertmanagerService describes Alertmanager for package service.
func (r *Role) alertmanagerService(flags ...string) service.Service {
	command := fmt.Sprintf("/usr/bin/prometheus-alertmanager --config.file=%s --storage.path=/var/lib/prometheus/alertmanager/ --web.listen-address=127.0.0.1:%d",
		alertmanagerPath, r.AlertmanagerPort)
	return service.Service{
		Title: "Alertmanager", Packages: apt.Packages{Names: []string{alertmanager}, Hold: true, Services: []string{alertmanager}},
		Unit:   modules.Service{Name: alertmanager, RestartAtOnce: true, Reload: []string{alertmanagerPath}},
		Proof:  monitorProof(r.AlertmanagerPort),
		DropIn: execStartDropIn(command + " " + strings.Join(flags, " ")),
	}
}

// The names of receivers in Alertmanager's configuration.
const (
	everybody = "everybody"
	onDuty    = "everybody and who is on duty"
)

// alertmanagerConfig returns the step that writes Alertmanager's configuration.
func (r *Role) alertmanagerConfig(private modules.Attributes) modules.Module {
	file := modules.File{Path: alertmanagerPath, Attributes: private, Validate: []string{"amtool", "check-config", "{}"}}
	return modules.Func{Name: file.String(), Find: func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		text, err := escape.YAML(r.Receivers.buildConfig())
		if err != nil {
			return nil, err
		}
		file.Content = fileHeader + string(text)
		return file.Check(ctx, reader)
	}}
}

type settings map[string]any

func (r Receivers) buildConfig() settings {
	return settings{
		"route": settings{
			"receiver": everybody, "group_by": []string{"cluster", "alertname"},
			// An inhibiting alert may fire one scrape after the alert that it inhibits.
			"group_wait": "20s", "group_interval": "2m", "repeat_interval": "12h",
			"routes": []settings{{"matchers": []string{`severity="` + alerts.Critical + `"`}, "receiver": onDuty}},
		},
		"inhibit_rules": inhibitRules(),
		"receivers":     []settings{r.baseReceiver(everybody), r.onCallReceiver()},
	}
}

func inhibitRules() []settings {
	var list []settings
	for _, i := range alerts.Inhibitions() {
		list = append(list, settings{"source_matchers": []string{"alertname=" + i.Source}, "target_matchers": i.Targets, "equal": i.Equal})
	}
	return list
}

// baseReceiver returns a receiver with all integrations except PagerDuty.
func (r Receivers) baseReceiver(name string) settings {
	s := settings{"name": name}
	if m := r.Mail; m != nil {
		mail := settings{"to": strings.Join(m.To, ", "), "from": m.From, "smarthost": m.Server, "send_resolved": true}
		if m.isLocal() {
			mail["require_tls"] = false
		}
		if m.User != "" {
			mail["auth_username"], mail["auth_password"] = m.User, m.Password.Reveal()
		}
		s["email_configs"] = []settings{mail}
	}
	if w := r.Webhook; w != nil {
		hook := settings{"url": w.URL.Reveal(), "send_resolved": true}
		if w.Token.IsSet() {
			hook["http_config"] = settings{"authorization": settings{"credentials": w.Token.Reveal()}}
		}
		s["webhook_configs"] = []settings{hook}
	}
	if c := r.Slack; c != nil {
		slack := settings{
			"api_url": c.URL.Reveal(), "send_resolved": true,
			"title": `{{ .Status }}: {{ .CommonLabels.alertname }} ({{ .CommonLabels.cluster }})`,
			"text":  `{{ range .Alerts }}{{ .Annotations.summary }}{{ "\n" }}{{ .Annotations.runbook }}{{ "\n" }}{{ end }}`,
		}
		if c.Channel != "" {
			slack["channel"] = c.Channel
		}
		s["slack_configs"] = []settings{slack}
	}
	return s
}

// isLocal reports whether the mail server is on the monitor host itself.
func (m *Mail) isLocal() bool {
	host, _, _ := net.SplitHostPort(m.Server)
	address, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && address.IsLoopback()
}

func (r Receivers) onCallReceiver() settings {
	s := r.baseReceiver(onDuty)
	if p := r.PagerDuty; p != nil {
		s["pagerduty_configs"] = []settings{{"routing_key": p.RoutingKey.Reveal(), "send_resolved": true}}
	}
	return s
}
