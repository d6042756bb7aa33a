// Package bench measures pgrun's performance. Its tests have the build tag bench.
package bench
