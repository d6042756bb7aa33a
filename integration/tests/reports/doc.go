// Package reports tests the status page in a browser, pgrun audit, logs and history, and cluster.hardening.
package reports
