// Package settings tests settings of the inventory: slots, locales, storage, delayed replicas and timeouts.
package settings
