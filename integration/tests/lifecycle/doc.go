// Package lifecycle tests stop.yml, start.yml and destroy.yml.
package lifecycle
