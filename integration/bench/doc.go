// Package bench measures the table of speeds. Its tests have the build tag bench.
package bench
