# To turn on automatic HTTPS, which accepts the CA's terms, list your domains here.
rollcall_domains: []
