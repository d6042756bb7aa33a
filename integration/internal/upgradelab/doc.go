// Package upgradelab deploys clusters for tests of major upgrades.
package upgradelab
