- name: Copy the packages
  ansible.builtin.copy:
    src: "{{ item }}"
    dest: /var/cache/rollcall/
    mode: "0644"
  loop: "{{ rollcall_packages }}"

- name: Install the packages
  ansible.builtin.command:
    argv: "{{ ['dpkg', '--skip-same-version', '--install'] + rollcall_packages | map('basename') | list }}"
    chdir: /var/cache/rollcall
  environment:
    LC_ALL: C
  register: rollcall_installation
  changed_when: "'Setting up' in rollcall_installation.stdout"

- name: Check whether the machine has joined
  ansible.builtin.stat:
    path: /etc/rollcall/machine/machine.yaml
  register: rollcall_machine

- name: Join the fleet, if there is one
  ansible.builtin.include_tasks: join.yaml
  when: not rollcall_machine.stat.exists

- name: Restart what still runs the old version
  ansible.builtin.command: rollcall rolling-restart rollcall-eds rollcall-agent rollcall@*
  register: rollcall_restart
  failed_when: rollcall_restart.rc not in [0, 3] # 3 means that none of the units runs.
  when: rollcall_installation is changed and rollcall_machine.stat.exists

- name: Reload Envoy
  ansible.builtin.command:
    cmd: systemctl reload rollcall-envoy
    removes: /run/rollcall-envoy/reload # The task runs only if this socket exists, and so if Envoy can reload.
  when: rollcall_installation is changed and rollcall_machine.stat.exists

# On a machine that still has not joined, this founds the fleet.
- name: Set up the machine
  ansible.builtin.command:
    argv: "{{ ['rollcall', 'init', '--ip', inventory_hostname] + domain_flags }}"
  vars:
    domain_flags: "{{ rollcall_domains | map('regex_replace', '^', '--domain=') | list }}"
  register: rollcall_init
  changed_when: "'Nothing needed to be changed.' not in rollcall_init.stdout"

- name: Write the applications' flags
  ansible.builtin.copy:
    content: "{{ item.value | to_nice_yaml }}"
    dest: "/etc/rollcall/{{ item.key }}.yaml"
    mode: "0644"
  loop: "{{ rollcall_applications | dict2items }}"
  loop_control:
    label: "{{ item.key }}"
  register: rollcall_files

- name: Start the applications, or restart them if their flags have changed
  ansible.builtin.systemd_service:
    name: "rollcall@{{ item.item.key }}"
    enabled: true
    state: "{{ 'restarted' if item is changed else 'started' }}"
  loop: "{{ rollcall_files.results }}"
  loop_control:
    label: "{{ item.item.key }}"
