package alerts

import "time"

// hostDown is the alert that stands for all others about its host.
const hostDown = "HostDown"

// alwaysRun matches the services that run on every host that has them, and give no metrics of
// their own, so that no other alert tells when they stop. Debian's postgresql.service is none
// of them: Patroni runs the server.
const alwaysRun = `(corosync|keepalived|pacemaker|pgbackrest(-.+)?|pgbouncer|pgbouncer-process@[0-9]+)[.]service`

// Up is the metric up without the exporters for which their host has no package. What a host has
// said last holds while its own exporter is down.
const Up = `up unless on (cluster, instance, job) ` +
	`label_replace(last_over_time(pgrun_exporter_missing[1d]) == 1, "job", "$1", "exporter", "(.+)")`

func hosts() []Alert {
	return []Alert{
		{
			Name: hostDown, Severity: Critical, For: 2 * time.Minute,
			Expression: `max by (cluster, instance) (up) < 1`,
			Summary:    "{{ $labels.instance }} does not answer",
			Meaning:    "The host is down, or the monitor hosts do not reach it.",
			Runbook:    "Run `pgrun status`. Start the host, or look at its network. For a host that is gone for good: `pgrun remove-node.yml -e host={{ $labels.instance }}`.",
		},
		{
			Name: "NoMetrics", Severity: Warning, For: 2 * time.Minute,
			Expression: `min by (cluster, instance, job) (` + Up + `) < 1`,
			Summary:    "{{ $labels.job }} on {{ $labels.instance }} gives no metrics",
			Meaning:    "The service or its exporter is down, and alerts about it do not come.",
			Runbook:    "Run `pgrun status`, and `pgrun site.yml`, which starts what is stopped.",
		},
		{
			Name: "MetricsFileUnreadable", Severity: Warning, For: 15 * time.Minute,
			Expression: `max by (cluster, instance) (node_textfile_scrape_error) > 0`,
			Summary:    "The exporter on {{ $labels.instance }} cannot read a file of metrics",
			Meaning:    "Alerts about backups, sequences or certificates may not come.",
			Runbook:    "Run `journalctl -u 'prometheus-node-exporter*'` on {{ $labels.instance }} to find the file. Delete the file, and run `pgrun site.yml`.",
		},
		{
			// The exporter tells only of units that pgrun's roles claim. A service that systemd
			// starts again and again is neither failed nor inactive.
			Name: "ServiceFailed", Severity: Warning, For: 5 * time.Minute,
			Expression: `max by (cluster, instance, name) (node_systemd_unit_state{state="failed"} or 1 - node_systemd_unit_state{state="active", name=~"` + alwaysRun + `"}) > 0`,
			Summary:    "{{ $labels.name }} on {{ $labels.instance }} does not run",
			Meaning:    "The cluster lacks this service, or would if another host failed.",
			Runbook:    "Read `journalctl -u {{ $labels.name }}` there, and run `pgrun site.yml`.",
		},
		{
			// A host that is busy answers late, and tells the time at some moment of the scrape.
			Name: "ClockOff", Severity: Warning, For: 5 * time.Minute,
			Expression: `max by (cluster, instance) (abs(node_time_seconds - timestamp(node_time_seconds) - scrape_duration_seconds / 2) - scrape_duration_seconds / 2) > 3`,
			Summary:    "The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off",
			Meaning:    "Certificates, leases and the times in the data are wrong.",
			Runbook: "`timedatectl` shows whether a time server answers. Name servers that the host can reach in os.time_servers, and run `pgrun site.yml`. " +
				"If one answers and the clock stays wrong, `chronyc makestep` or `systemctl restart systemd-timesyncd` sets it at once.",
		},
		{
			Name: "ClockNotSynchronized", Severity: Warning, For: 15 * time.Minute,
			Expression: `min by (cluster, instance) (node_timex_maxerror_seconds) > 15`,
			Summary:    "No time server sets the clock of {{ $labels.instance }}",
			Meaning:    "The clock will be wrong sooner or later.",
			Runbook:    "`timedatectl` shows whether a time server answers. Name servers that the host can reach in os.time_servers, and run `pgrun site.yml`.",
		},
	}
}

func upkeep() []Alert {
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
			Meaning:    "Bugs that the newer kernel fixes are back, and the hosts of the cluster may differ.",
			Runbook:    "Look at GRUB_DEFAULT in /etc/default/grub, run `update-grub`, and restart the host when it does not lead (`pgrun switchover.yml`).",
		},
		{
			// For a certificate that is valid for less than a year, a metric says how early to warn.
			Name: "CertificateEnds", Severity: Warning, For: time.Hour,
			Expression: `min by (cluster, instance, purpose) (pgrun_certificate_end_timestamp_seconds - time() unless pgrun_certificate_end_timestamp_seconds - time() > pgrun_certificate_spare_seconds) < 2592000`,
			Summary:    "The certificate of {{ $labels.purpose }} on {{ $labels.instance }} ends in {{ $value | humanizeDuration }}",
			Meaning:    "Clients that verify the server refuse an expired certificate, and members refuse each other.",
			Runbook:    "Run `pgrun site.yml`, which renews certificates in their last third. If the authority itself ends, replace it: `pgrun init --next`, then `pgrun rotate-ca.yml`.",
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
