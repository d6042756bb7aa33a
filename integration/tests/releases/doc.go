// Package releases tests the release artifacts, and the takeover of clusters that earlier releases deployed.
package releases
