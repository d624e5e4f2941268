rollcall_packages: [rollcall.deb, rollcall-envoy.deb]
# What the machine may do in the fleet. See rollcall invite --help.
rollcall_role: upstream
rollcall_domains: []
# The flags of rollcall run for each application, by the name of its unit.
rollcall_applications: {}
