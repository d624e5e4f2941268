# Every EDS server is asked, even with --limit. The first one in the inventory may have lost its disk, and must then
# join the others instead of founding a second fleet.
- name: Look for the fleet on the EDS servers
  ansible.builtin.stat:
    path: /etc/rollcall/machine/machine.yaml
  delegate_to: "{{ item }}"
  loop: "{{ groups.eds_servers }}"
  ignore_unreachable: true
  register: rollcall_servers

- name: Sort the EDS servers
  ansible.builtin.set_fact:
    rollcall_inviters: "{{ answers | selectattr('stat.exists') | map(attribute='item') | list }}"
    rollcall_all_answered: "{{ answers | length == groups.eds_servers | length }}"
  vars:
    answers: "{{ rollcall_servers.results | selectattr('stat', 'defined') | list }}"

- name: Found a fleet only if no EDS server has one
  ansible.builtin.assert:
    that: rollcall_role == 'eds' and rollcall_all_answered
    fail_msg: No reachable EDS server has a fleet. To found one, run the playbook on the EDS servers while all are reachable.
    quiet: true
  when: not rollcall_inviters

- name: Create an invitation
  ansible.builtin.command: "rollcall invite --role {{ rollcall_role }} --from {{ inventory_hostname }} --yes"
  delegate_to: "{{ rollcall_inviters | first | default(inventory_hostname) }}"
  register: rollcall_invitation
  no_log: true # The output has a token.
  when: rollcall_inviters | length > 0

- name: Join
  ansible.builtin.command: "{{ rollcall_invitation.stdout }} --address {{ inventory_hostname }}"
  no_log: true
  when: rollcall_inviters | length > 0
