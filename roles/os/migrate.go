package os

// formerSysctlFile is where the first release wrote the settings. If it stayed, a key that was since removed from
// os.sysctl would return at boot.
const formerSysctlFile = "/etc/sysctl.d/90-pgrun.conf"
