rollcall_role: eds
