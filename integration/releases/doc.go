// Package releases tests the release's artifacts, and taking over clusters that former releases built.
package releases
