# The machines are set up one at a time, so that no request is lost and only one of them can found the fleet.
- name: EDS servers
  hosts: eds_servers
  serial: 1
  become: true
  gather_facts: false
  roles: [rollcall]

- name: Applications
  hosts: web
  serial: 1
  become: true
  gather_facts: false
  roles: [rollcall]
