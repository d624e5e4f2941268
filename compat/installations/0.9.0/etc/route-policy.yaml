# Written by rollcall init, which never overwrites this file once you have edited it. Checksum: bea0f1c7e55604cd
# The host names that each service may claim as a route. The service "*" stands for all services.
# Keep this file the same on every EDS server. A change takes effect without a restart.

"*": ["example.org", "*.example.org"]
