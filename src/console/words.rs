//! Contains all texts of the console in English and Chinese. The Chinese texts use the terms of Nacos' own console.

use std::fmt::Display;

use crate::model::plural;

/// Defines the type [`Words`] and one value of it for each language, from lines in the form `name: "English" /
/// "Chinese";`. A text without a translation doesn't compile.
macro_rules! words {
    ($($name:ident: $english:literal / $chinese:literal;)*) => {
        /// All texts of the console in one language.
        pub(super) struct Words { $(pub(super) $name: &'static str,)* }
        pub(super) static ENGLISH: Words = Words { $($name: $english,)* };
        pub(super) static CHINESE: Words = Words { $($name: $chinese,)* };
    };
}

pub(super) use words;

words! {
    // The frame around every page
    code: "en" / "zh";
    other_code: "zh" / "en";
    other_language: "中文" / "English";
    skip: "Skip to the content" / "跳到正文";
    pages: "Pages" / "页面";
    find: "Find a service, a configuration or an address" / "查找服务、配置或地址";
    find_hint: "Find a service, a configuration or an IP address" / "查找服务、配置或 IP 地址";
    theme: "Theme" / "主题";
    theme_hint: "Theme: light, dark or system" / "主题：浅色、深色或跟随系统";
    namespace: "Namespace" / "命名空间";
    show: "Show" / "查看";
    standalone: "standalone" / "单机";
    servers_up: "{} of {} servers" / "{} / {} 节点";
    commit: "commit" / "提交";
    format_level: "format level" / "格式级别";
    shortcuts: "Shortcuts" / "快捷键";
    keys_off: "Turn these keys off" / "停用快捷键";
    close: "Close" / "关闭";
    no_answer: "No answer for" / "服务器无响应：";
    need_attention: "services that need attention" / "需要关注的服务";
    store_failed: "The store can't save changes." / "存储无法写入。";
    not_ready: "Clients are not served yet:" / "尚未向客户端提供服务：";
    members_down: "Servers that don't answer:" / "无响应的节点：";
    auth_off: "Authentication is off." / "未开启鉴权。";
    clients_open: "Authentication is off for applications." / "未对应用开启鉴权。";
    clients_open_effect: "They can read, change and delete instances and configurations, and so can anyone who reaches this port." / "应用以及任何能访问此端口的人无需登录即可读取、修改和删除实例与配置。";
    undecided_effect: "Only this machine and the networks in nacre.auth.anonymous-from can use the server." / "只有本机和 nacre.auth.anonymous-from 中的网络可以使用此服务器。";
    auth_off_effect: "Anyone who can reach this port can read, change and delete all instances, services, configurations and namespaces, and change this server's settings." / "任何能访问此端口的人都可以读取、修改和删除所有实例、服务、配置和命名空间，并修改此服务器的设置。";
    configuration_count: "Configurations" / "配置数";
    configurations: "Configurations" / "配置列表";

    // Units
    seconds: "s" / "秒";
    minutes: "min" / "分钟";
    hours: "h" / "小时";
    days: "d" / "天";
    unknown: "–" / "–";

    // Lists
    nothing_found: "Nothing found" / "没有结果";
    rows_of: "{} to {} of {}" / "第 {} 到 {} 条，共 {} 条";
    all_rows: "{} in total" / "共 {} 条";
    rows_per_page: "Rows per page" / "每页条数";
    list_pages: "Pages of this list" / "列表分页";
    previous: "Previous page" / "上一页";
    next: "Next page" / "下一页";

    // Forms
    cancel: "Cancel" / "取消";
    save: "Save" / "保存";
    add: "Add" / "添加";
    edit: "Edit" / "编辑";
    undo: "Undo" / "撤销";
    left_meanwhile: "This instance is no longer registered." / "该实例已离开。";
    too_long: "Too long to be edited here. The API can change it." / "内容过长，无法在此编辑，请使用 API 修改。";
    actions: "Actions" / "操作";
    select_all: "Select all on this page" / "本页全部";
    lines_hint: "One name=value per line." / "每行一个 name=value。";

    // Overview
    overview: "Overview" / "概览";
    running_for: "Running for {}." / "已运行 {}。";
    details: "Details" / "详情";
    time_range: "Time range" / "时间范围";
    five_minutes: "5 min" / "5 分钟";
    one_hour: "1 h" / "1 小时";
    heartbeats: "Heartbeats" / "心跳";
    unknown_beats: "{} for unknown instances" / "{} 个来自未知实例";
    connections: "Connections" / "连接数";
    changes: "Changes" / "变更";
    grpc_requests: "gRPC requests" / "gRPC 请求";
    refused_and_mean: "{} refused, {} ms on average" / "{} 个被拒绝，平均 {} 毫秒";
    pushes: "Pushes" / "推送";
    delivered: "{} % delivered" / "送达 {} %";
    disk_sync: "Disk sync" / "磁盘同步";
    per_second: "/s" / "/秒";
    ms_p99: "ms p99" / "毫秒 p99";
    attention: "Needs attention" / "需要关注";
    all_services: "All services" / "全部服务";
    show_all_of: "Show all {}" / "查看全部 {} 个";
    all_well: "All services are well." / "所有服务均正常。";
    dead_effect: "no healthy instance: Nacos 1.x clients get the unhealthy ones" / "无健康实例：1.x 客户端会得到不健康的实例";
    unhealthy_count: "{} unhealthy" / "{} 个不健康";
    protected_at: "protection active: {} % healthy, threshold {} %" / "已触发保护：健康 {} %，阈值 {} %";
    first_steps: "Register the first instance" / "注册第一个实例";
    by_curl: "By hand, to try it. Without heartbeats the instance is removed after 30 s." / "手动注册，用于试用。没有心跳的实例会在 30 秒后删除。";
    by_spring: "From Spring Cloud, in {}:" / "使用 Spring Cloud 时，在 {} 中配置：";

    // The journal
    journal: "Journal" / "事件记录";
    timeline: "Timeline" / "时间线";
    instance_count: "{} {instance|instances}" / "{} 个实例";
    updated: "updated" / "已更新";
    turned_unhealthy: "unhealthy" / "不健康";
    created: "created" / "已创建";

    // Restart & store
    restart: "Restart & store" / "重启与存储";
    milliseconds: "ms" / "毫秒";
    sentence: "{}." / "{}。";
    brought_back: "The last restart brought {its|all} {} {instance|instances} back in {}." / "上次重启用 {1} 恢复了全部 {0} 个实例。";
    back_with_all: "Back, with {its|all} {} {instance|instances}" / "已恢复，全部 {} 个实例都在";
    back_whole: "Back after {}, with nothing lost" / "{}后恢复，没有丢失任何数据";
    restored_all: "{The|All} {} {instance|instances} of {} {service|services} came back before the first request was served." / "在处理第一个请求之前，已恢复 {1} 个服务的全部 {0} 个实例。";
    nobody_registers: "No client has had to register again." / "尚无客户端需要重新注册。";
    first_start: "First start: nothing to bring back" / "首次启动：没有需要恢复的数据";
    first_start_effect: "From now on every change is stored. The next restart brings all of them back." / "从现在起，每次变更都会存储，下次重启时全部恢复。";
    from_peer: "The data came from {}" / "数据来自 {}";
    from_peer_effect: "This server had none of its own, so it took over those of another server before it served clients." / "此节点没有自己的数据，因此在为客户端服务之前从其他节点获取。";
    back_damaged: "Back after {}, but the store was damaged" / "{}后恢复，但存储已损坏";
    back_with_losses: "Back after {}, but {} {record was|records were} damaged" / "{}后恢复，但有 {} 条记录损坏";
    restored_rest: "{} {instance|instances} of {} {service|services} could be restored." / "已恢复 {1} 个服务的 {0} 个实例。";
    damage_kept: "The damaged files are kept in" / "损坏的文件保存在";
    damage_verify: "To see what is wrong with them:" / "查看损坏详情：";
    back_incomplete: "Back after {}, but the store had failed before" / "{}后恢复，但此前存储已出现故障";
    incomplete_effect: "The store saved no changes after" / "存储停止写入的时间：";
    from_backup: "Restored from a backup" / "已从备份恢复";
    from_backup_effect: "Changes that were made after the backup are missing." / "备份之后所做的变更已不存在。";
    back_after_long: "Back after {}: instances wait for their clients" / "{}后恢复：实例等待其客户端恢复";
    long_effect: "{} of {} instances are presumed dead after such a long time. Callers get each one again when its client is back." / "停机时间过长，{1} 个实例中有 {0} 个被推定为已失效。其客户端恢复后，调用方才会再次获得这些实例。";
    unknown_time: "an unknown time" / "未知时长";
    clock_not_set: "The clock shows a time before the last stop. The downtime is judged when the clock is set." / "时钟早于上次停机的时间。时钟校准后才能判断停机时长。";
    nothing_stored: "Nothing is stored: a restart forgets everything" / "未存储任何数据：重启后全部丢失";
    nothing_stored_effect: "Clients register again after a restart. Until then others don't find them." / "重启后客户端需要重新注册，在此之前其他客户端找不到它们。";
    last_alive: "last seen alive" / "最后存活时间";
    later: "{} later" / "{}后";
    process_started: "process started" / "进程启动";
    rows_restored: "{} {record|records} restored and verified" / "恢复并校验 {} 条记录";
    ready: "ready for requests" / "开始接受请求";
    since_restart: "Since the restart" / "重启以来";
    beating_again: "Sending heartbeats again" / "已恢复心跳";
    heard_of: "{} of {} {instance|instances}" / "{1} 个实例中的 {0} 个";
    died_meanwhile: "Gone during the downtime" / "停机期间离开";
    show_them: "Show them" / "查看";
    registered_again: "Clients that had to register again" / "需要重新注册的客户端";
    subscriptions: "Subscriptions" / "订阅";
    restored_count: "{} restored" / "已恢复 {} 个";
    damaged_data: "Damaged data" / "损坏的数据";
    found_damage: "found" / "有";
    try_it: "Try it" / "试一试";
    copy: "Copy" / "复制";
    try_it_hint: "Kill this process, start it again, and keep this page open: it shows what was restored." / "终止此进程，重新启动，并保持此页面打开：页面会显示恢复了什么。";
    drill_hint: "does this with simulated clients and measures what they lose. It works with any Nacos-compatible server." / "用模拟客户端完成同样的操作，并测量它们的损失。适用于任何兼容 Nacos 的服务器。";
    store: "Store" / "存储";
    store_accepts: "accepting writes" / "可写入";
    store_refuses: "refusing writes" / "拒绝写入";
    store_off: "turned off" / "已关闭";
    store_off_effect: "To store every change, set this in conf/application.properties and restart the server:" / "如需存储每次变更，请在 conf/application.properties 中设置并重启：";
    acknowledged: "Writes are acknowledged" / "写入确认";
    when_synced: "once they are on disk. They survive a power failure." / "写入磁盘后确认，断电不丢失。";
    when_written: "once the operating system has them. They survive a killed process, but not a power failure." / "交给操作系统后确认，进程被终止不丢失，断电可能丢失。";
    when_interval: "at once, and written every {}. A killed process loses what came after that." / "立即确认，每 {} 写入一次。进程被终止时丢失其后的变更。";
    rows: "Stored data" / "已存储的数据";
    records_and_size: "{} {record|records}, {}" / "{} 条记录，{}";
    file: "Size of the files" / "文件大小";
    capacity: "Space for nacre" / "可用磁盘空间";
    taken: "{} used" / "已用 {}";
    quota_in_force: "Quota for configurations" / "配置的配额";
    limited_by_disk: "limited by a disk" / "受磁盘限制";
    given_way: "For lack of space" / "因空间不足";
    given_way_counts: "{} history {entry|entries} erased, {} {publication|publications} and {} {registration|registrations} refused" / "已清理 {} 条历史记录，拒绝 {} 次发布和 {} 次注册";
    compacted_at: "the next compaction is at {}" / "达到 {} 时压缩";
    batching: "Batching" / "批量写入";
    rows_per_batch: "{} records per write, on average" / "平均每次写入 {} 条记录";
    queued_writes: "Queued writes" / "排队的写入";
    of_most: "{} of at most {}" / "{}，上限 {}";
    failures: "Failed writes" / "写入失败次数";
    compactions: "Compactions" / "压缩次数";
    five_minutes_ago: "5 min ago" / "5 分钟前";
    from_zero_to: "scale: 0 to {}" / "纵轴：0 到 {}";
    now: "now" / "现在";

    // Services
    services: "Services" / "服务列表";
    services_in: "{} {service|services} with {} {instance|instances} in the namespace {}" / "命名空间 {2} 中有 {0} 个服务、{1} 个实例";
    service: "Service" / "服务名";
    group: "Group" / "分组名称";
    healthy: "Healthy" / "健康实例";
    clusters: "Clusters" / "集群数目";
    subscribers: "Subscribers" / "订阅者";
    last_change: "Last change" / "最近变更";
    pattern_hint: "Any part, in any letter case. * matches any text." / "匹配任意部分，不区分大小写。* 表示任意内容。";
    name_contains: "Name contains" / "服务名包含";
    filter_state: "Filter by state" / "按状态过滤";
    active: "Active" / "有实例";
    unhealthy: "Unhealthy" / "不健康";
    empty: "Empty" / "空服务";
    all: "All" / "全部";
    no_healthy: "no healthy instance" / "无健康实例";
    protected: "protection active" / "触发保护阈值";
    share: "{} of {} healthy" / "{1} 个实例中 {0} 个健康";
    offline_count: "{} offline" / "{} 个已下线";
    no_service_matches: "No service matches these filters." / "没有符合条件的服务。";
    no_services: "There is no service in this namespace yet." / "此命名空间还没有服务。";
    also_in: "Found in other namespaces:" / "其他命名空间中有：";
    remove_filters: "Show all services" / "查看全部服务";
    instances_at: "Instances at {}" / "地址为 {} 的实例";
    instances_found: "{} {instance|instances} in {} {service|services}" / "{1} 个服务中的 {0} 个实例";
    no_instance_there: "No instance has this address." / "没有此地址的实例。";

    new_service: "New service" / "创建服务";
    create: "Create" / "创建";
    threshold_hint: "0 to 1. If no more than this share of the instances is healthy, clients get the unhealthy ones too. 0 turns that off." / "0 到 1。健康实例比例不高于此值时，客户端得到全部实例；0 表示关闭。";
    take_offline: "Take offline" / "下线";
    put_online: "Put online" / "上线";
    taken_offline: "Taken offline" / "已下线";
    offline_how_long: "For how long?" / "下线到何时？";
    until_restart: "until the application restarts" / "直到应用重启";
    until_online: "until I put it online" / "直到我将其上线";
    reason: "Reason" / "原因";
    reason_hint: "Others see it beside the maintenance." / "其他人会在维护记录旁看到它。";
    maintenances: "Under maintenance" / "维护中";
    is_under_maintenance: "under maintenance" / "维护中";
    maintenance_since: "Since" / "开始时间";
    maintenance_by: "By" / "操作者";
    end_maintenance: "End the maintenance" / "结束维护";
    more_maintenances: "There are {} more. Search for an address to see its own." / "另有 {} 个。搜索地址可查看该地址的维护。";
    put_back_online: "Put online" / "已上线";

    // Clients
    clients: "Clients" / "客户端";
    clients_in: "What each machine uses in the namespace {}." / "每台机器在命名空间 {} 中使用的服务和配置。";
    client_contains: "Application, version, address, service or configuration" / "应用、版本、地址、服务名或配置";
    machine: "Machine" / "机器";
    used: "Service or configuration" / "服务或配置";
    connection: "Connection" / "连接";
    no_connection: "no connection (HTTP)" / "无长连接（HTTP）";
    uses_nothing: "This connection uses nothing." / "此连接未使用任何服务或配置。";
    listens_to: "Listens to" / "监听配置";
    is_up_to_date: "up to date" / "已是最新";
    is_outdated: "outdated" / "不是最新";
    does_not_exist: "doesn't exist" / "不存在";
    not_listed: "not listed" / "不在列表中";
    client_version: "Version" / "版本";
    connected_to: "Connected to" / "所连节点";
    connected_since: "Connected since" / "连接时间";
    since: "since" / "连接于";
    notified_by: "Notified by" / "推送节点";
    client_use: "Relation" / "关系";
    registers: "Registers" / "注册";
    subscribes_to: "Subscribes to" / "订阅";
    and_more: "and {} more" / "还有 {} 个";
    no_clients: "No client uses this namespace." / "没有客户端使用此命名空间。";
    no_client_matches: "No client matches this filter." / "没有符合条件的客户端。";
    client_left: "No client at this address uses this namespace." / "此地址上没有客户端使用此命名空间。";
    gaps: "Clients, subscribers and checks of some servers are not shown:" / "部分节点的客户端、订阅者和检查结果未显示：";
    gap_no_answer: "has not answered." / "无响应。";
    gap_unsupported: "runs an older version or Nacos." / "运行的是旧版本或 Nacos。";
    none_on_the_rest: "None was found on the servers that have answered." / "已响应的节点上没有找到。";

    // One instance
    instance: "Instance" / "实例";
    no_such_instance: "There is no such instance" / "实例不存在";
    no_such_instance_hint: "Perhaps it was deregistered or has expired." / "可能已注销或已过期。";
    instance_kind: "Kind" / "类型";
    instance_id: "Instance ID" / "实例 ID";
    is_ephemeral: "ephemeral" / "临时实例";
    is_persistent: "persistent" / "持久化实例";
    client_services: "What its machine uses" / "查看此机器使用的服务和配置";
    client_rejected: "The instance will be removed, because {}." / "{}，实例将被删除。";
    lacks_login: "its client was rejected for lack of a valid login" / "客户端没有有效的登录凭据，已被拒绝";
    lacks_permission: "its client was rejected for lack of a permission" / "客户端缺少权限，已被拒绝";
    is_rejected: "client rejected" / "客户端被拒绝";
    client_beats: "It uses HTTP and keeps the instance registered by heartbeats." / "客户端使用 HTTP，通过心跳维持注册。";
    client_away: "It is not connected. The instance is removed unless the client returns in time." / "客户端未连接。若未及时重连，实例将被删除。";
    further_entry: "Registration {} at this address" / "此地址的第 {} 条注册信息";
    entry_count: "{} registrations" / "{} 条注册信息";
    overridden: "overridden" / "已覆盖";
    overrides: "Overridden by an operator" / "运维覆盖的值";
    overridden_field: "Field" / "字段";
    operators_value: "In effect" / "生效值";
    clients_value: "Registered" / "注册值";
    field_enabled: "Online" / "上线";
    field_healthy: "Healthy" / "健康";
    flag_on: "yes" / "是";
    flag_off: "no" / "否";
    absent: "not set" / "未设置";
    reset_override: "Reset" / "重置";
    reset_override_more: "Reset …" / "重置……";
    reset_override_effect: "All fields get the values that the client registered. If an operator took the instance offline, it receives traffic again." / "所有字段恢复为客户端注册的值。被运维下线的实例将重新接收流量。";
    last_check: "Last check" / "最近检查";
    checked_by: "Checked by" / "检查节点";
    no_failed_check: "No current failure is known." / "当前没有已知的检查失败。";
    check_refused: "The connection was refused: nothing listens on the port of the check." / "连接被拒绝：检查端口未被监听。";
    check_timeout: "The instance did not answer in time." / "实例响应超时。";
    check_broken: "The host can't be reached, the connection broke, or the answer was unreadable." / "主机不可达、连接中断或响应无法解析。";
    check_bad_address: "The host name can't be resolved, or the port is invalid." / "无法解析主机名，或端口无效。";
    check_bad_path: "The path of the check is invalid or leads to another server." / "检查路径无效，或指向其他服务器。";
    check_http_status: "The instance answered with status {} instead of 200." / "实例返回状态码 {}，而不是 200。";
    check_mysql_error: "MySQL answered with error {}." / "MySQL 返回错误 {}。";
    check_read_only: "The MySQL server is read-only." / "MySQL 服务器为只读。";
    check_no_resources: "Not checked: the checking server lacks file descriptors, ports or memory." / "未检查：检查节点的文件描述符、端口或内存不足。";
    check_not_bound: "Not checked: this address is newer than the MySQL password. Enter the password again in the settings." / "未检查：此地址是在设置 MySQL 密码之后添加的。请在设置中重新输入密码。";
    check_not_allowed: "Not checked: nacre.health.allow-networks doesn't allow this address." / "未检查：nacre.health.allow-networks 不允许此地址。";

    // One service
    no_such_service: "There is no such service" / "服务不存在";
    no_such_service_hint: "Perhaps it was removed, because its last instance left." / "可能因最后一个实例离开而被删除。";
    sections: "Sections" / "分区";
    instances: "Instances" / "实例";
    settings: "Settings" / "设置";
    protection_active: "Protection is active:" / "已触发保护阈值：";
    protection_of_old_clients: "With a threshold of 0, only Nacos 1.x clients get unhealthy instances." / "阈值为 0 时，仅对 Nacos 1.x 客户端生效。";
    protection_effect: "the share of healthy instances, {} of {}, is no more than the threshold of {} %. Clients receive all {} that are online, so that the healthy ones are not overloaded." / "{1} 个实例中只有 {0} 个健康，未超过 {2} % 的阈值。客户端会得到全部 {3} 个在线实例，以免健康实例过载。";
    protection_of_none: "no instance is healthy. Clients get the unhealthy ones instead of an empty list." / "没有健康实例。客户端会得到不健康的实例，而不是空列表。";
    cluster: "Cluster" / "集群";
    all_clusters: "All clusters" / "全部集群";
    filter: "Filter" / "过滤";
    filter_hint: "10.0.3 or zone=hz-b" / "10.0.3 或 zone=hz-b";
    address: "Address" / "地址";
    state: "State" / "状态";
    changed: "Changed" / "变更";
    last_beat: "Last heartbeat" / "最近心跳";
    heard_ago: "heard {} ago" / "{}前有心跳";
    weight: "Weight" / "权重";
    metadata: "Metadata" / "元数据";
    more_metadata: "{} more" / "还有 {} 项";
    is_healthy: "healthy" / "健康";
    no_heartbeat: "no heartbeat" / "无心跳";
    check_failed: "check failed" / "检查失败";
    is_offline: "offline" / "已下线";
    no_check: "no check" / "不检查";
    check_of: "{} check" / "{} 检查";
    no_instances: "This service has no instance." / "此服务没有实例。";
    no_instance_matches: "No instance matches this filter." / "没有符合条件的实例。";
    beat_rule: "Clients of Nacos 1.x: unhealthy after 15 s without a heartbeat, removed after 30 s" / "Nacos 1.x 客户端：15 秒无心跳标记为不健康，30 秒无心跳则删除";
    client: "Client" / "客户端";
    application: "Application" / "应用";
    no_subscribers: "Nobody is subscribed. Clients that only poll are not listed." / "没有订阅者。只轮询的客户端不会列出。";
    threshold: "Protection threshold" / "保护阈值";
    minimum: "Minimum instances" / "最少实例数";
    minimum_hint: "An incident begins if the service stays below this many usable instances. Leave it empty for none." / "可用实例数持续低于此值时报告服务异常；留空表示不限。";
    threshold_none: "0: clients always get healthy instances only" / "0：客户端只得到健康实例";
    threshold_effect: "{}: if no more than {} % of the instances are healthy, clients get the unhealthy ones too" / "{}：健康实例不超过 {} % 时，客户端得到全部实例";
    selector: "Selector" / "服务路由类型";
    none: "none" / "无";
    checker: "Health check" / "健康检查";
    check_port: "Port to check" / "检查端口";
    own_port: "the instance's own port" / "使用实例端口";
    none_left: "No healthy instance would be left. Clients will find nothing to call." / "将没有健康实例，客户端将无实例可用。";
    weight_hint: "Relative share of the traffic; 0 means none." / "流量的相对比例；0 表示不分配。";
    metadata_hint: "One name=value per line; delete a line to remove its key. Changes stay when a client of Nacos 2.x or 3.x reconnects, and end with its process. A client of 1.x replaces them when it registers again." / "每行一个 name=value，删除一行即删除该键。Nacos 2.x 和 3.x 客户端重连后修改仍然保留，进程结束后失效；1.x 客户端重新注册时会以自己的值覆盖。";
    health_hint: "Only for clusters without a health check." / "仅用于不检查健康的集群。";
    unchanged: "no change" / "不变";
    remove: "Remove" / "删除";
    remove_more: "Remove …" / "删除……";
    remove_effect: "A client that is still running registers again with its next heartbeat or when it next connects. To keep traffic away from it, take it offline instead." / "仍在运行的客户端会在下次心跳或下次连接时重新注册。若要停止向它分配流量，请改为下线。";
    add_instance: "Add an instance" / "添加实例";
    add_effect: "A persistent instance: it needs no heartbeats and is checked by this server." / "持久化实例：不需要心跳，由服务器检查健康。";
    port: "Port" / "端口";
    ip: "IP address" / "IP 地址";
    delete: "Delete" / "删除";
    delete_more: "Delete …" / "删除……";
    delete_service: "Delete {}" / "删除 {}";
    delete_effect: "It has {} {instance|instances}. Those of Nacos 2.x and 3.x clients that keep a connection stay registered, and the service stays with them. The settings and all other instances are deleted. Running clients of 1.x register again with their next heartbeat." / "此服务有 {} 个实例。Nacos 2.x 和 3.x 客户端通过连接注册的临时实例会保留，服务也随之保留。服务设置和其他实例将被删除。仍在运行的 1.x 客户端会在下次心跳时重新注册。";
    delete_persistent: "It can't be deleted while it has persistent instances. Remove those first." / "此服务有持久化实例，无法删除。请先移除这些实例。";
    delete_empty: "It has no instances." / "此服务没有实例。";
    edit_service: "Settings of the service" / "服务设置";
    edit_cluster: "Cluster {}" / "集群 {}";
    use_own_port: "Check the port of the instance" / "检查实例端口";
    path: "Path (HTTP)" / "路径（HTTP）";
    headers: "Headers (HTTP)" / "请求头（HTTP）";
    expected_status: "Expected status (HTTP)" / "预期状态码（HTTP）";
    headers_hint: "name:value|name:value" / "name:value|name:value";
    mysql_user: "User (MySQL)" / "用户（MySQL）";
    mysql_password: "Password (MySQL)" / "密码（MySQL）";
    mysql_command: "Command (MySQL)" / "命令（MySQL）";
    dns_name: "DNS name:" / "DNS 域名：";
    no_dns_name: "DNS has no name for this service." / "该服务没有 DNS 域名。";
    dns_namespace: "DNS doesn't serve this namespace (nacre.dns.namespaces)." / "DNS 未开放该命名空间（nacre.dns.namespaces）。";
    client_code: "Code for clients" / "示例代码";

    // Login
    log_in: "Log in" / "登录";
    log_out: "Log out" / "退出登录";
    user: "User" / "用户名";
    password: "Password" / "密码";
    wrong_password: "That is not the password of this user." / "用户名或密码错误。";
    locked_out: "Too many failed logins. Try again in {} s." / "登录失败次数过多，请在 {} 秒后重试。";
    first_password: "The first start prints the password of the user nacos." / "用户 nacos 的初始密码在首次启动时打印。";
    directory_password: "Use your name in the directory (LDAP), or a local user." / "请使用 LDAP 目录中的账号或本地用户。";
    log_in_at_provider: "Single sign-on" / "单点登录";
    login_failed: "The login has failed." / "登录失败。";
    back_to_login: "Back to the login" / "返回登录页";
    no_role: "You are logged in as {}, but have no role with a permission. Ask an admin for one." / "您已登录为 {}，但没有任何带权限的角色，请联系管理员。";
    password_is_outside: "Your directory or identity provider keeps your password." / "您的密码由 LDAP 目录或身份提供方管理。";
    no_password: "No password here" / "无本地密码";
    from_group: "From a group" / "来自用户组";
    needs_script: "The login needs JavaScript." / "登录需要启用 JavaScript。";
    not_allowed: "You may not see this page" / "没有权限查看此页面";
    not_allowed_hint: "The user {} lacks the permission for it. An admin can grant it." / "用户 {} 没有相应权限，可由管理员授予。";
    change_password: "Change password" / "修改密码";
    new_password: "New password" / "新密码";
    repeat_password: "Repeat the new password" / "再次输入新密码";
    passwords_differ: "The two passwords differ." / "两次输入的密码不一致。";
    tokens_end: "Running applications that log in as this user lose access at once, even if you change the password back. Restart them with the new password. Console sessions of this user end too." / "使用此用户登录的运行中应用将立即失去访问权限，即使改回原密码也是如此，请用新密码重启这些应用。此用户的控制台会话也会结束。";

    // Access
    access: "Access" / "权限控制";
    access_facts: "Users have roles, and roles have permissions." / "用户拥有角色，角色拥有权限。";
    accounts_closed: "Accounts are read-only while authentication is off, because anyone could make themselves an admin." / "未开启鉴权时不能修改，否则任何人都能在开启后成为管理员。";
    enable_link: "How to enable it safely" / "如何安全开启";
    enable_title: "Enable authentication without locking anybody out" / "开启鉴权且不影响现有应用";
    enable_how: "Applications without credentials lose their instances once authentication is on, so keep to this order. The server's properties belong in conf/application.properties. After each change, reload them with" / "开启鉴权后，没有凭据的应用会失去其实例，因此请按以下顺序操作。服务器的配置项写在 conf/application.properties 中，每次修改后重新加载：";
    enable_members: "First give all servers the same token key and server identity, and set nacre.cluster.check-peers=false until each has both. Finish each step on all servers before the next." / "请先为所有节点配置相同的令牌密钥和节点身份，完成之前请设置 nacre.cluster.check-peers=false。每一步都要在所有节点上完成后，再进行下一步。";
    enable_credentials: "Give each application a user name and a password, and restart it. The user need not exist yet, but must not be nacos. For Spring Cloud:" / "为每个应用配置用户名和密码并重启。该用户可以尚不存在，但不能是 nacos。Spring Cloud 示例：";
    enable_console: "Require a login for the console and the admin API. This creates the admin nacos, whose password the server prints once." / "为控制台和管理 API 开启登录。服务器会创建管理员 nacos，并打印一次其密码。";
    enable_users: "Log in, and create the users, roles and permissions on this page. Then wait one minute, until the applications have logged in." / "登录后在本页创建用户、角色和权限，然后等待一分钟，让应用完成登录。";
    enable_clients: "Require a login from the applications." / "要求应用登录。";
    users: "Users" / "用户列表";
    new_user: "New user" / "创建用户";
    new_user_hint: "A new user may do nothing until it has a role with permissions." / "新用户在绑定具有权限的角色之前没有任何权限。";
    admin_stays: "An admin can't be deleted" / "管理员不能删除";
    delete_user: "Delete the user" / "删除用户";
    delete_user_effect: "Clients that log in as this user are refused from now on." / "使用此用户登录的客户端将立即被拒绝。";
    role: "Role" / "角色名";
    roles: "Roles" / "角色管理";
    bind_role: "Bind a role" / "绑定角色";
    bind: "Bind" / "绑定";
    role_hint: "A new name makes a new role." / "输入新名称即创建新角色。";
    unbind: "Unbind" / "解绑";
    unbind_more: "Unbind …" / "解绑……";
    unbind_effect: "If nobody else has this role, its permissions are deleted with it." / "如果没有其他用户拥有此角色，其权限会一并删除。";
    admin_role_stays: "The admin role can't be unbound" / "管理员角色不能变更";
    permissions: "Permissions" / "权限管理";
    new_permission: "Add a permission" / "添加权限";
    resource: "Namespace or pattern" / "命名空间或资源";
    resource_hint: "Choose a namespace or a configuration from the list, or write a pattern in which * stands for any text: dev:ORDERS:config/pay*" / "从列表选择命名空间或配置，或输入资源，* 代表任意文本，例如 dev:ORDERS:config/pay*";
    matches_nothing: "Matches nothing" / "不匹配任何内容";
    resource_rule: "This pattern matches nothing. Write NAMESPACE:*:*, NAMESPACE:GROUP:config/DATAID, NAMESPACE:GROUP:naming/SERVICE or NAMESPACE:*:secret/NAME." / "此资源不会匹配任何内容。请输入 命名空间:*:*、命名空间:分组:config/DataID、命名空间:分组:naming/服务 或 命名空间:*:secret/名称。";
    everything_in: "{}: services and configurations" / "{}：服务和配置";
    secrets_in: "{}: all secrets" / "{}：全部机密";
    configurations_in: "{}: all configurations" / "{}：全部配置";
    services_only_in: "{}: all services" / "{}：全部服务";
    action: "Access" / "动作";
    may_read: "read" / "只读";
    may_write: "write" / "只写";
    may_both: "read and write" / "读写";

    // Cluster
    members: "Cluster" / "节点列表";
    members_followed: "{} {member|members}. Changes to conf/cluster.conf take effect within a second." / "{} 个节点。修改 conf/cluster.conf 后一秒内生效。";
    this_node: "this node" / "本节点";
    is_nacos: "Nacos" / "Nacos";
    leader: "Leader" / "Leader 节点";
    term: "term {}" / "任期 {}";
    tolerated: "Failures tolerated" / "可容忍故障";
    of_members: "of {} {member|members}" / "/ {} 个节点";
    tolerated_when_up: "{} when all are up" / "全部在线时为 {}";
    raft_log: "Raft log" / "Raft 日志";
    entries: "entries" / "条";
    all_applied: "all applied on this node" / "本节点已全部应用";
    to_apply: "{} not applied on this node yet" / "本节点还有 {} 条未应用";
    replication: "Waiting for replication" / "等待同步";
    copies: "updates" / "项变更";
    copies_for: "to {}" / "目标：{}";
    all_replicated: "all members have all changes" / "所有节点数据一致";
    no_majority: "There is no majority." / "没有多数派。";
    no_majority_effect: "Settings and persistent instances are read-only until another member returns. Ephemeral instances are not affected. If the others are lost for good, stop this one and run: nacre store go-on-alone" / "在其他节点恢复之前，设置和持久化实例只读。临时实例不受影响。如果其他节点永久丢失，请停止本节点并运行：nacre store go-on-alone";
    no_failure_left: "No further member may fail." / "不能再有节点故障。";
    no_failure_left_effect: "If another one fails, settings and persistent instances are read-only until one returns." / "若再有节点故障，在节点恢复之前，设置和持久化实例将变为只读。";
    raft_role: "Raft role" / "Raft 角色";
    is_leader: "leader" / "leader";
    is_follower: "follower" / "follower";
    api_version: "Reports itself as" / "对外报告的版本";
    last_report: "Last heard" / "最近上报";
    ago: "{} ago" / "{}前";
    failed_calls: "Failed calls: {}" / "调用失败：{} 次";
    owned: "Responsible for" / "负责";
    owned_counts: "{} {service|services}, {} {instance|instances}" / "{} 个服务，{} 个实例";
    owned_hint: "This node handles the heartbeats and checks of these services" / "该节点处理这些服务的心跳和健康检查";
    no_member_matches: "No member has such an address." / "没有符合此地址的节点。";
    runs_alone: "This server runs alone." / "此服务器以单机模式运行。";
    make_three: "From one server to three" / "从单机到三节点集群";
    make_three_why: "A cluster of three keeps working when one server fails. The data of this server are kept." / "三个节点中有一个故障时，集群仍可继续工作。本服务器的数据会保留。";
    step_stop: "Stop this server." / "停止本服务器。";
    step_list: "Write all three addresses into this file, the same on every server:" / "在每台服务器的此文件中写入相同的三个地址：";
    step_secrets: "Switch authentication on for all three, with the same token key and the same server identity:" / "为三台服务器都开启鉴权，并配置相同的 token 密钥和服务器身份：";
    step_start: "Start this server, and two others with empty data directories. They answer as soon as they have the data." / "启动本服务器，以及两台数据目录为空的服务器。它们取得数据后即开始服务。";
    step_clients: "Give your clients all three addresses." / "将三个地址都配置到客户端。";
    copied: "Copied" / "已复制";

    // Namespaces
    namespaces: "Namespaces" / "命名空间";
    namespaces_hint: "Clients use the ID of a namespace. The name is only for display." / "客户端使用命名空间 ID，名称仅供查看。";
    public_namespace: "For clients that name no namespace" / "供未指定命名空间的客户端使用";
    name: "Name" / "名称";
    id: "ID" / "命名空间 ID";
    description: "Description" / "描述";
    unnamed: "no name" / "未命名";
    name_it: "Add a name" / "命名";
    rename: "Rename" / "重命名";
    new_namespace: "New namespace" / "新建命名空间";
    id_rule: "An ID has only letters, digits, _ and -." / "ID 只能包含字母、数字、_ 和 -。";
    id_taken: "This ID is taken." / "此 ID 已被使用。";
    id_hint: "Letters, digits, _ and -. Leave it empty for a random ID." / "字母、数字、_ 和 -。不填则自动生成。";
    delete_namespace_effect: "Only the name and the description are removed. All services stay, as do the configurations, and clients go on as before." / "只删除名称和描述。服务和配置全部保留，客户端不受影响。";

    // Switches
    switches: "Switches" / "系统开关";
    switches_hint: "They take effect at once, on every server of the cluster, and survive a restart." / "立即对集群所有节点生效，重启后仍然保留。";
    switches_idle: "Switches without effect" / "不起作用的开关";
    switches_idle_hint: "They only exist because tools for Nacos expect them in the API." / "仅为兼容 Nacos 工具而保留在 API 中。";
    meaning: "Meaning" / "含义";
    value: "Value" / "值";
    default_value: "Default" / "默认值";
    changed_mark: "changed" / "已修改";
    reset_more: "Reset all …" / "全部重置……";
    reset_switches: "Reset all switches" / "重置所有开关";
    reset_effect: "All switches get their defaults." / "所有开关恢复默认值。";
    switch_health_check: "Instances become unhealthy and are removed when their heartbeats or checks fail." / "心跳或检查失败时，将实例标记为不健康并删除。";
    switch_push: "Clients can subscribe to changes. Without it they only poll." / "客户端可以订阅变更；关闭后只能轮询。";
    switch_status: "The state that this server reports to clients: UP, DOWN, READ_ONLY or WRITE_ONLY. If empty, its real state." / "告知客户端的服务器状态：UP、DOWN、READ_ONLY、WRITE_ONLY。留空为实际状态。";
    switch_distro: "Each service belongs to one server of the cluster. Without it every server takes all writes itself." / "每个服务由集群中的一个节点负责；关闭后每个节点自行处理所有写入。";
    switch_ephemeral: "An instance is ephemeral unless its client says otherwise." / "未指明类型的实例默认为临时实例，需要心跳。";
    switch_beat_interval: "How often clients should send a heartbeat, in ms." / "告知客户端的心跳间隔，毫秒。";
    switch_light_beat: "Clients may send heartbeats without the data of the instance." / "允许客户端发送不含实例数据的心跳。";
    switch_push_cache: "How long a subscription lasts unless it is renewed, in ms; at least 10000." / "未续订的订阅有效期，毫秒，至少 10000。";
    switch_cache: "Time after which clients without a subscription ask again, in ms; at least 1000." / "未订阅的客户端再次查询的间隔，毫秒，至少 1000。";
    switch_limited_urls: "Requests to refuse, each as the beginning of a path and a status, such as /nacos/v1/ns/service/list:429." / "拒绝的请求：地址前缀和状态码，例如 /nacos/v1/ns/service/list:429。";
    switch_check_times: "How many health checks in a row must agree before the state of an instance changes." / "连续多少次相同的检查结果会改变实例状态。";
    switch_check_pause: "Pause between two health checks in ms, and how slowly it follows the response time." / "两次健康检查的间隔（毫秒），以及其随响应时间变化的平滑系数。";
    switch_white_list: "Services that are still checked while healthCheckEnabled is false." / "healthCheckEnabled 为 false 时仍然检查的服务。";
    switch_push_version: "The oldest client version that gets pushes." / "从此版本起的客户端会收到变更推送。";
    log_levels: "Log levels" / "日志级别";
    log_levels_hint: "They apply to this server, until it restarts." / "仅对本服务器有效，直到下次启动。";
    logger: "Logger" / "日志名称";
    log_targets: "Modules" / "模块";
    log_level: "Level" / "级别";
    as_configured: "as configured" / "按配置";
}

/// A function that selects one text in the language of the user, such as `|words| words.registered`. Constants contain
/// such functions, because the language is only known when a page is drawn.
pub(super) type Text = fn(&Words) -> &'static str;

/// Replaces each `{}` in `text` by the next value. When a translation needs the values in another order, it contains
/// their indexes, such as `{1}`. `{row|rows}` takes the form that fits the value before it, or else the first value.
pub(super) fn fill(text: &str, values: &[&dyn Display]) -> String {
    let mut filled = String::new();
    let (mut rest, mut next) = (text, 0_usize);
    while let Some((before, (place, after))) =
        rest.split_once('{').and_then(|(before, from)| Some((before, from.split_once('}')?)))
    {
        filled.push_str(before);
        if let Some((one, many)) = place.split_once('|') {
            let is_one = values.get(next.saturating_sub(1)).is_some_and(plural::is_one);
            filled.push_str(if is_one { one } else { many });
            rest = after;
            continue;
        }
        let at = place.parse().unwrap_or(next);
        if let Some(value) = values.get(at) {
            filled.push_str(&value.to_string());
        }
        (rest, next) = (after, next + 1);
    }
    filled + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_inserted_in_order_or_by_index() {
        assert_eq!(fill("{} of {} up", &[&1, &"three"]), "1 of three up");
        assert_eq!(fill("{1} 个中 {0} 个", &[&1, &3]), "3 个中 1 个");
        assert_eq!(fill("{its|all} {} {row|rows} of {} {user|users}", &[&2, &1]), "all 2 rows of 1 user");
        assert_eq!(fill("nothing", &[]), "nothing");
    }
}
