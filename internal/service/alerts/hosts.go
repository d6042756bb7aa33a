package alerts

import "time"

// hostDown is the alert that inhibits all other alerts for its host.
const hostDown = "HostDown"

// alwaysRun matches the services that must run wherever they are installed, but export no metrics. No other alert would
// fire when they stop. It excludes Debian's postgresql.service, since Patroni runs the server.
const alwaysRun = `(corosync|keepalived|pacemaker|pgbackrest(-.+)?|pgbouncer|pgbouncer-process@[0-9]+)[.]service`

// Up is Prometheus's "up" metric, excluding exporters that a host could not install for lack of a package. While a
// host's node exporter is down, the host's last report of missing packages is used.
const Up = `up unless on (cluster, instance, job) ` +
	`label_replace(last_over_time(pgrun_exporter_missing[1d]) == 1, "job", "$1", "exporter", "(.+)")`

func hostAlerts() []Alert {
	return []Alert{
		{
			Name: hostDown, Severity: Critical, For: 2 * time.Minute,
			Expression: `max by (cluster, instance) (up) < 1`,
			Summary:    "{{ $labels.instance }} is unreachable",
			Meaning:    "The host is down, or the monitor hosts do not reach it.",
			Runbook: "Run `pgrun status`. Start the host, or look at its network. For a host that is permanently gone: " +
				"`pgrun remove-node.yml -e host={{ $labels.instance }}`.",
		},
		{
			Name: "NoMetrics", Severity: Warning, For: 2 * time.Minute,
			Expression: `min by (cluster, instance, job) (` + Up + `) < 1`,
			Summary:    "{{ $labels.job }} on {{ $labels.instance }} exports no metrics",
			Meaning:    "The service or its exporter is down, and its alerts cannot fire.",
			Runbook:    "Run `pgrun status`, and `pgrun site.yml`, which starts what is stopped.",
		},
		{
			Name: "MetricsFileUnreadable", Severity: Warning, For: 15 * time.Minute,
			Expression: `max by (cluster, instance) (node_textfile_scrape_error) > 0`,
			Summary:    "The exporter on {{ $labels.instance }} cannot read a file of metrics",
			Meaning:    "Alerts about backups, sequences or certificates may not fire.",
			Runbook:    "Run `journalctl -u 'prometheus-node-exporter*'` on {{ $labels.instance }} to find the file. Delete the file, and run `pgrun site.yml`.",
		},
		{
			// The exporter reports only the units that pgrun's roles claim. A service in a restart loop is neither failed nor
			// inactive.
			Name: "ServiceFailed", Severity: Warning, For: 5 * time.Minute,
			Expression: `max by (cluster, instance, name) (node_systemd_unit_state{state="failed"} or 1 - node_systemd_unit_state{state="active", name=~"` + alwaysRun + `"}) > 0`,
			Summary:    "{{ $labels.name }} on {{ $labels.instance }} does not run",
			Meaning:    "The cluster lacks this service, or would if another host failed.",
			Runbook:    "Read `journalctl -u {{ $labels.name }}` there, and run `pgrun site.yml`.",
		},
		{
			// A busy host responds slowly, and reads its clock at an unknown moment during the scrape.
			Name: "ClockOff", Severity: Warning, For: 5 * time.Minute,
			Expression: `max by (cluster, instance) (abs(node_time_seconds - timestamp(node_time_seconds) - scrape_duration_seconds / 2) - scrape_duration_seconds / 2) > 3`,
			Summary:    "The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off",
			Meaning:    "Certificates, leases and the times in the data are wrong.",
			Runbook: "`timedatectl` shows whether a time server responds. Name servers that the host can reach in " +
				"os.time_servers, and run `pgrun site.yml`. " +
				"If one responds and the clock stays wrong, `chronyc makestep` or `systemctl restart systemd-timesyncd` sets it " +
				"at once.",
		},
		{
			Name: "ClockNotSynchronized", Severity: Warning, For: 15 * time.Minute,
			Expression: `min by (cluster, instance) (node_timex_maxerror_seconds) > 15`,
			Summary:    "No time server sets the clock of {{ $labels.instance }}",
			Meaning:    "The clock will be wrong sooner or later.",
			Runbook: "`timedatectl` shows whether a time server responds. Name servers that the host can reach in " +
				"os.time_servers, and run `pgrun site.yml`.",
		},
	}
}

func maintenanceAlerts() []Alert {
	return []Alert{
		{
			Name: "RunFailed", Severity: Warning, For: time.Minute,
			Expression: `max by (cluster, instance, user, playbook) ((time() - pgrun_run_end_timestamp_seconds) * pgrun_run_failed) > 7200`,
			Summary:    "{{ $labels.playbook }} failed on {{ $labels.instance }} {{ $value | humanizeDuration }} ago, and nobody has run pgrun there since",
			Meaning:    "A run failed two hours ago or more. The host may have only a part of a change, and differ from the others.",
			Runbook:    "{{ $labels.user }} ran it. Run `pgrun site.yml --check` to see what is left, and `pgrun site.yml` to do it.",
		},
		{
			Name: "OlderKernel", Severity: Warning, For: time.Minute,
			Expression: `max by (cluster, instance, running, newest) (pgrun_kernel_older) > 0`,
			Summary:    "{{ $labels.instance }} has booted the kernel {{ $labels.running }}, though it has {{ $labels.newest }}",
			Meaning:    "The newer kernel's fixes are not in effect, and the hosts of the cluster may differ.",
			Runbook: "Look at GRUB_DEFAULT in /etc/default/grub, run `update-grub`, and restart the host when it is not " +
				"the leader (`pgrun switchover.yml`).",
		},
		{
			// For a certificate that is valid for less than a year, a metric sets how early to warn.
			Name: "CertificateEnds", Severity: Warning, For: time.Hour,
			Expression: `min by (cluster, instance, purpose) (pgrun_certificate_end_timestamp_seconds - time() unless pgrun_certificate_end_timestamp_seconds - time() > pgrun_certificate_spare_seconds) < 2592000`,
			Summary: "The certificate of {{ $labels.purpose }} on {{ $labels.instance }} expires in {{ $value | " +
				"humanizeDuration }}",
			Meaning: "Clients that verify the server reject an expired certificate, and members reject each other.",
			Runbook: "Run `pgrun site.yml`, which renews certificates in their last third. If the CA itself expires, " +
				"replace it: `pgrun init --next`, then `pgrun rotate-ca.yml`.",
		},
		{
			Name: "AlertsNotSent", Severity: Warning, For: 10 * time.Minute,
			Expression: `sum by (cluster, instance, integration) (rate(alertmanager_notifications_failed_total[5m])) > 0`,
			Summary:    "Alertmanager on {{ $labels.instance }} cannot send to {{ $labels.integration }}",
			Meaning:    "A receiver does not get its alerts.",
			Runbook:    "Read `journalctl -u prometheus-alertmanager` on {{ $labels.instance }}, and correct pgmonitor.receivers.",
		},
	}
}
