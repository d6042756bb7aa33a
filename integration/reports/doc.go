// Package reports tests the status page in a browser, pgrun audit, and cluster.hardening.
package reports
